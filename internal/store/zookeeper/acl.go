package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-zookeeper/zk"
)

// rootACL is the ACL for new znodes. ZooKeeper does not inherit ACLs, and one that named only the
// creator's password would lock out the sidecars that have the next one. With the root's ACL,
// "setAcl -R" on the root also covers the znodes that are created during and after it.
type rootACL struct {
	entries []zk.ACL
	stat    *zk.Stat
}

func readACL(z *zk.Conn, root string) (*rootACL, error) {
	entries, stat, err := z.GetACL(root)
	if err != nil {
		return nil, err
	}

	// The server hides the digests from a client without the admin permission.
	isHidden := func(entry zk.ACL) bool { return entry.Scheme == "digest" && strings.HasSuffix(entry.ID, ":x") }
	if slices.ContainsFunc(entries, isHidden) {
		return nil, errNotAdmin
	}
	return &rootACL{entries, stat}, nil
}

// createRoot restricts the root to this session's identities, if it has a password.
// Those include the subject of a client certificate, so a client with that subject needs no
// password. Without a password, any client may change the znodes.
func createRoot(z *zk.Conn, root string, hasPassword bool) (*rootACL, error) {
	acl := zk.WorldACL(zk.PermAll)
	if hasPassword {
		acl = zk.AuthACL(zk.PermAll)
	}

	_, err := z.Create(root, nil, zk.FlagPersistent, acl)
	switch {
	case errors.Is(err, zk.ErrNoNode):
		return nil, errNoChroot
	case errors.Is(err, zk.ErrNoAuth):
		return nil, fmt.Errorf("%w: %w", cannotCreate(root), err)
	case err != nil && !errors.Is(err, zk.ErrNodeExists):
		return nil, err
	}
	return readACL(z, root)
}

func (a *rootACL) isCurrent(root *zk.Stat) bool {
	return root.Czxid == a.stat.Czxid && root.Aversion == a.stat.Aversion
}

// updateACL reads the root's ACL again, and corrects the znodes that were created with the former
// one. Their write has succeeded, so a failure is left for the request that it locks out.
func (c *conn) updateACL(ctx context.Context, root string, created []string) {
	_, _ = call(ctx, c, func(z *zk.Conn) (none struct{}, _ error) {
		acl, err := readACL(z, root)
		if err != nil {
			return none, err
		}

		c.acl.Store(acl)
		for _, node := range created {
			_, _ = z.SetACL(node, acl.entries, anyVersion)
		}
		return none, nil
	})
}
