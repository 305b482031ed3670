package clients

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	uwsgi    = "/usr/bin/uwsgi --plugin python3 --master --need-app --module wsgi_app --http-socket ADDRESS"
	gunicorn = "/usr/bin/gunicorn wsgi_app --timeout 0 --bind ADDRESS"
)

// TestPythonServers runs the Python client in the workers of real application servers.
func TestPythonServers(t *testing.T) {
	t.Parallel()
	for name, command := range map[string]string{
		"uwsgi":                   uwsgi + " --processes 2", // preloads, and forks without Python's hooks
		"uwsgi_threads":           uwsgi + " --processes 2 --enable-threads",
		"uwsgi_child_hook":        uwsgi + " --processes 2 --enable-threads --py-call-osafterfork",
		"uwsgi_lazy_apps":         uwsgi + " --processes 2 --lazy-apps",
		"gunicorn":                gunicorn + " --workers 2",
		"gunicorn_preload":        gunicorn + " --workers 2 --preload",
		"gunicorn_preload_gevent": gunicorn + " --workers 2 --preload --worker-class gevent",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSidecar(t)
			server := startWSGIServer(t, s, command)

			// One worker waits, and meanwhile the other gets its own lock.
			token := s.acquire("busy", "")
			busy := server.request("/busy")
			s.awaitWaiters(1)
			free := server.request("/free")
			server.wantHolder("free", free)

			s.release("busy", token)
			server.wantHolder("busy", busy)
		})
	}
}

// Without --enable-threads, a thread that is left in the master makes later workers hang.
func TestPythonInRespawnedWorker(t *testing.T) {
	t.Parallel()
	server := startWSGIServer(t, startSidecar(t), uwsgi+" --processes 1")

	// An idle thread does its harm when it wakes up, one second after its last lock.
	pid := server.workerPID()
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		pid = server.workerPID()
	}
}

// wsgiServer runs drivers/python/wsgi_app.py.
type wsgiServer struct {
	t       *testing.T
	sidecar sidecar
	address string
}

func startWSGIServer(t *testing.T, s sidecar, command string) wsgiServer {
	t.Helper()
	server := wsgiServer{t: t, sidecar: s, address: freeAddress()}
	words := strings.Fields(strings.Replace(command, "ADDRESS", server.address, 1))

	cmd := sidecartest.Command(t, words[0], []string{"URL=" + s.URL}, words[1:]...)
	client := filepath.Join(sidecartest.Root, "clients/python/src")
	drivers := filepath.Join(sidecartest.Root, "test/clients/drivers/python")
	cmd.Env = append(cmd.Env, "PYTHONPATH="+client+":"+drivers, "PYTHONDONTWRITEBYTECODE=1")
	sidecartest.Launch(t, cmd)

	verify.Eventually(t, "the server listens", func() bool {
		conn, err := net.Dial("tcp", server.address)
		return err == nil && conn.Close() == nil
	})
	return server
}

// request sends a request in the background. The channel receives its body or its error.
func (w wsgiServer) request(path string) <-chan string {
	result := make(chan string, 1)
	go func() { result <- w.get(path) }()
	return result
}

func (w wsgiServer) get(path string) string {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + w.address + path)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return string(body)
}

// workerPID waits until a worker has served a request with a lock. A dying worker can accept one.
func (w wsgiServer) workerPID() (pid int) {
	w.t.Helper()
	verify.Eventually(w.t, "a worker responds", func() bool {
		pid, _ = strconv.Atoi(w.get("/"))
		return pid > 0
	})
	return pid
}

// wantHolder checks that a request has the grant of its key, and notices its loss.
func (w wsgiServer) wantHolder(key string, response <-chan string) {
	w.t.Helper()
	var held grant
	verify.Eventually(w.t, "a worker has entered the block of "+key, func() bool {
		status, _ := w.sidecar.Do("GET", lockPath(key+"/entered"), "")
		return status == http.StatusOK
	})
	w.sidecar.decode(w.sidecar.Must(http.StatusOK, "GET", lockPath(key), ""), &held)

	w.sidecar.revoke(key)
	if got, want := <-response, fmt.Sprint(key, " ", held.Token, " revoked"); got != want {
		w.t.Errorf("the response for %s = %q, want %q", key, got, want)
	}
}
