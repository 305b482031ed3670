package fencing

import "sync"

// Wallet is the logic of a payment service for one customer, whose callers share
// one lock. The idempotency key identifies the order, not the attempt, so two
// holders cause only one charge. The fencing token protects a charge that depends
// on the balance, which an idempotency key alone does not.
type Wallet struct {
	mu      sync.Mutex
	balance int64
	charged map[string]bool // by idempotency key
	fence   int64           // the highest token that has read the balance
}

// NewWallet returns a wallet with an opening balance.
func NewWallet(balance int64) *Wallet {
	return &Wallet{balance: balance, charged: make(map[string]bool)}
}

// Balance reads the balance and records the token. It returns ErrStale if a later
// holder has read it.
func (w *Wallet) Balance(fence int64) (int64, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if fence < w.fence {
		return 0, ErrStale
	}

	w.fence = fence
	return w.balance, nil
}

// Charge charges an order once; first is false for a duplicate. A new charge
// returns ErrStale unless the latest call of Balance had the same token.
func (w *Wallet) Charge(order string, amount, fence int64) (first bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.charged[order] {
		return false, nil
	}
	if fence != w.fence {
		return false, ErrStale
	}

	w.charged[order] = true
	w.balance -= amount
	return true, nil
}
