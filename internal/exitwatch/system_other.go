//go:build !linux

package exitwatch

import "net/netip"

type cgroups struct{ own uint64 }

func openPidfd(int) (int, error)               { return 0, errNeedsLinux }
func openCgroups() *cgroups                    { return new(cgroups) }
func (*cgroups) of(_, _ netip.AddrPort) uint64 { return 0 }
func mayNestCgroups() bool                     { return false }
func evictFromCache(string)                    {}
