package etcd

import (
	"bytes"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/locksidecar/locksidecar/internal/store"
)

// An entry is named <dir><holder>/<process>/<n>. Unless it is exclusive, "#limit=<limit>/"
// precedes the holder.
//
// The limit is part of the name, so that a transaction can select entries by limit.
const limitMarker = "#limit="

// limitDir returns the common prefix of a lock's entries with the given limit.
func limitDir(dir string, limit store.Limit) string {
	if limit == store.Exclusive {
		return dir
	}
	return dir + limitMarker + strconv.Itoa(int(limit)) + "/"
}

// parseLimit returns the limit of the named entry. Any name without a valid one is exclusive.
func parseLimit(dir string, name []byte) store.Limit {
	rest, ok := bytes.CutPrefix(bytes.TrimPrefix(name, []byte(dir)), []byte(limitMarker))
	if !ok {
		return store.Exclusive
	}

	digits, _, _ := bytes.Cut(rest, []byte("/"))
	n, err := strconv.Atoi(string(digits))
	if err != nil || n < 2 {
		return store.Exclusive
	}
	return store.Limit(n)
}

// namePool assigns names to this process's entries. Successive claims reuse a name,
// because a range request visits every name used since the last compaction.
type namePool struct {
	process string // the part of a name that is unique to this process

	mu       sync.Mutex
	byPrefix map[string]*numbers // only while a name is reserved
}

// numbers are the last parts of the names with one prefix.
type numbers struct {
	next int      // this and all higher numbers are free
	free []string // the free numbers below next
}

func newNamePool(holder, process string) *namePool {
	holder = strings.ReplaceAll(holder, "#", "%23") // must not look like limitMarker
	return &namePool{process: holder + "/" + process + "/", byPrefix: make(map[string]*numbers)}
}

// reserve returns a name for q that is neither reserved nor already in it.
func (p *namePool) reserve(q *queue, limit store.Limit) string {
	prefix := limitDir(q.dir, limit) + p.process

	p.mu.Lock()
	defer p.mu.Unlock()

	n := p.byPrefix[prefix]
	if n == nil {
		n = &numbers{}
		p.byPrefix[prefix] = n
	}

	for i, number := range slices.Backward(n.free) {
		if !q.contains(prefix + number) {
			n.free = slices.Delete(n.free, i, i+1)
			return prefix + number
		}
	}
	for {
		number := strconv.Itoa(n.next)
		n.next++
		if !q.contains(prefix + number) {
			return prefix + number
		}
		n.free = append(n.free, number)
	}
}

// free returns a name to the pool. The name may be empty.
func (p *namePool) free(name string) {
	prefix, number := path.Split(name)

	p.mu.Lock()
	defer p.mu.Unlock()

	n := p.byPrefix[prefix]
	if n == nil {
		return
	}
	n.free = append(n.free, number)
	if len(n.free) == n.next {
		delete(p.byPrefix, prefix)
	}
}

// isOnly reports whether no other name is reserved for the lock and limit of a reserved name.
func (p *namePool) isOnly(name string) bool {
	prefix, _ := path.Split(name)

	p.mu.Lock()
	defer p.mu.Unlock()

	n := p.byPrefix[prefix]
	return n.next-len(n.free) == 1
}
