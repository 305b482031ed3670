package exitwatch

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// connectFrom returns a connection whose client socket another cgroup has created.
func connectFrom(t *testing.T, cgroup sidecartest.Cgroup, listen, host string) (conn net.Conn, client *exec.Cmd) {
	listener, err := net.Listen("tcp", listen+":0")
	if err != nil {
		t.Skip(err)
	}
	defer listener.Close()

	port := listener.Addr().(*net.TCPAddr).Port
	client = cgroup.Add(exec.Command("bash", "-c", fmt.Sprintf("exec sleep 600 3<>/dev/tcp/%s/%d", host, port)))
	verify.NoError(t, client.Start())
	t.Cleanup(func() {
		_ = client.Process.Kill()
		_ = client.Wait()
	})

	conn, err = listener.Accept()
	verify.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn, client
}

func TestCgroupOfAClientsSocket(t *testing.T) {
	// Java connects to an IPv4 address with an IPv6 socket.
	for host, listen := range map[string]string{"127.0.0.1": "127.0.0.1", "::ffff:127.0.0.1": "127.0.0.1", "::1": "[::1]"} {
		t.Run(host, func(t *testing.T) {
			if _, err := os.Stat("/proc/net/if_inet6"); err != nil && host != listen {
				t.Skip("this machine has no IPv6")
			}
			cgroup := sidecartest.NewCgroup(t)
			conn, client := connectFrom(t, cgroup, listen, host)
			c := openCgroups()
			defer unix.Close(c.socket)
			lookUp := func() uint64 {
				return c.of(conn.RemoteAddr().(*net.TCPAddr).AddrPort(), conn.LocalAddr().(*net.TCPAddr).AddrPort())
			}

			verify.Equal(t, "the client's ID", lookUp(), cgroup.ID)
			if c.own == 0 || c.own == cgroup.ID {
				t.Errorf("the test's own ID = %d, want one other than 0 and the client's", c.own)
			}

			verify.NoError(t, conn.(*net.TCPConn).SetLinger(0))
			conn.Close()
			_ = client.Process.Kill()
			_ = client.Wait()
			verify.Equal(t, "the ID of a closed socket", lookUp(), 0)
		})
	}
}

// The kernel finds a listener that has taken the port of a closed connection.
func TestListenerIsNotTakenForAClient(t *testing.T) {
	c := openCgroups()
	defer unix.Close(c.socket)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	id := c.of(listener.Addr().(*net.TCPAddr).AddrPort(), netip.MustParseAddrPort("127.0.0.1:5625"))
	verify.Equal(t, "the ID", id, 0)
}
