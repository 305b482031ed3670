package etcd

import (
	"testing"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
)

func TestScanIsPaged(t *testing.T) {
	storetest.ScanIsPaged(t, open(t, Config{}, startSingle(t)), store.ScanSize+50)
}

func TestScanDescribesMinHolds(t *testing.T) {
	storetest.ScanDescribesMinHolds(t, open(t, Config{KeyPrefix: "lock:"}, startSingle(t)))
}
