package e2e

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/util/cert"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
	"github.com/locksidecar/locksidecar/release/oci"
)

const postgresPassword = "e2e-password"

// TestPostgresAsDocumented runs the guide's commands against a server that requires TLS and
// a password. Only the host in the guide's URL is replaced.
func TestPostgresAsDocumented(t *testing.T) {
	skipIfShort(t)
	s := getCluster(t).newScenario(t, "postgres")
	s.loadExampleImages()
	host, ca := s.startPostgres()

	guide, err := os.ReadFile(kubernetesGuide)
	if err != nil {
		t.Fatal(err)
	}
	url := regexp.MustCompile(`(?m)^postgres://.*\n`).FindString(string(guide))

	dir := t.TempDir()
	if err := errors.Join(
		os.CopyFS(filepath.Join(dir, "charts"), os.DirFS("../charts")),
		os.WriteFile(filepath.Join(dir, "url"), []byte(strings.Replace(url, "db.example.com", host, 1)), 0o600),
		os.WriteFile(filepath.Join(dir, "password"), []byte(postgresPassword+"\n"), 0o600),
		os.WriteFile(filepath.Join(dir, "ca.crt"), ca, 0o600),
	); err != nil {
		t.Fatal(err)
	}

	term := newTerminal(s, dir)
	defer term.run("kubectl delete --ignore-not-found --now pod/holder pod/other secret/locks" + uninstallChart)
	term.run(commandsOf(t, kubernetesGuide, "### PostgreSQL"))

	out := term.run(`
		for pod in holder other; do
			kubectl run $pod --image=curlimages/curl:8.17.0 --labels=locksidecar.io/inject=true --command -- sleep 3600
		done
		kubectl wait --for=condition=Ready --timeout=2m pod/holder pod/other
		kubectl exec holder -- curl -fsS -d wait=30s -d max_hold=5m localhost:5625/locks/demo
		kubectl exec other -- curl -sS -X POST localhost:5625/locks/demo`)
	verify.Contains(t, "the second pod's response", out, `"code":"held"`)

	term.run("kubectl delete --namespace locksidecar secret/locks")
	verify.Contains(t, "helm test without the Secret", term.failHelmTest(chartPage), "Secret-locks-in-namespace-locksidecar")
}

// postgresScript creates the guide's role and database, and starts the server.
const postgresScript = `
	umask 077
	echo "$TLS_CERT" >/tmp/tls.crt
	echo "$TLS_KEY" >/tmp/tls.key
	initdb --no-sync --no-locale --encoding=UTF8 --username=postgres
	echo "hostssl all all all scram-sha-256" >"$PGDATA/pg_hba.conf"
	postgres --single postgres <<-EOF
		CREATE ROLE locksidecar LOGIN PASSWORD '` + postgresPassword + `'
		CREATE DATABASE app OWNER locksidecar
	EOF
	exec postgres -h '*' -k /tmp -c ssl=on -c ssl_cert_file=/tmp/tls.crt -c ssl_key_file=/tmp/tls.key`

// startPostgres starts a server, and returns its host name and its CA's certificate.
func (s *scenario) startPostgres() (host string, ca []byte) {
	s.Helper()
	image, err := postgresImage(s.ctx())
	if err != nil {
		s.Fatal(err)
	}
	ref, err := load("postgres", image, s.nodes[:1])
	if err != nil {
		s.Fatal(err)
	}

	host = "postgres." + s.namespace + ".svc"
	chain, key, err := cert.GenerateSelfSignedCertKey(host, nil, nil) // the server's certificate, then the CA's
	if err != nil {
		s.Fatal(err)
	}

	s.startPod("postgres", corev1.PodSpec{
		NodeName: s.nodes[0].String(),
		Containers: []corev1.Container{{
			Name: "postgres", Image: ref, ImagePullPolicy: corev1.PullNever,
			Command: []string{"/bin/sh", "-ec", postgresScript},
			Env:     []corev1.EnvVar{{Name: "TLS_CERT", Value: string(chain)}, {Name: "TLS_KEY", Value: string(key)}},
			ReadinessProbe: &corev1.Probe{
				ProbeHandler:  corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(5432)}},
				PeriodSeconds: 1,
			},
		}},
	})
	service := &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: "postgres"},
		Spec:       corev1.ServiceSpec{Selector: map[string]string{"app": "postgres"}, Ports: []corev1.ServicePort{{Port: 5432}}},
	}
	if _, err := s.client.CoreV1().Services(s.namespace).Create(s.ctx(), service, metav1.CreateOptions{}); err != nil {
		s.Fatal(err)
	}
	if err := s.awaitReady(s.ctx(), s.namespace, "postgres", 2*time.Minute); err != nil {
		s.Fatal(err)
	}
	return host, chain
}

// postgresImage builds an image from the host's PostgreSQL, at Debian's paths.
func postgresImage(ctx context.Context) (v1.Image, error) {
	if err := need(ctx, "/usr/bin/pg_ctlcluster", "postgresql"); err != nil {
		return nil, err
	}
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is valid
	if len(servers) == 0 {
		return nil, errors.New("no PostgreSQL server in /usr/lib/postgresql")
	}
	home := strings.TrimSuffix(servers[0], "/bin/postgres")

	files := fstest.MapFS{
		"tmp":        {Mode: os.ModeDir | os.ModeSticky | 0o777},
		"etc/passwd": {Data: []byte("postgres:x:65532:65532::/tmp:/bin/sh\n"), Mode: 0o644},
	}
	for _, path := range []string{"/bin/sh", home + "/bin/postgres", home + "/bin/initdb", home + "/lib/plpgsql.so", home + "/lib/dict_snowball.so"} {
		if err := addProgram(ctx, files, path, path); err != nil {
			return nil, err
		}
	}
	for _, dir := range []string{"/usr/share/postgresql/" + filepath.Base(home), "/usr/share/zoneinfo/Etc"} {
		if err := addFiles(files, dir); err != nil {
			return nil, err
		}
	}
	return oci.Image(runtime.GOARCH, v1.Config{User: "65532:65532", Env: []string{"PATH=" + home + "/bin", "PGDATA=/tmp/data"}}, files)
}

// addFiles copies the regular files below a directory of the host.
func addFiles(files fstest.MapFS, dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		files[path[1:]] = &fstest.MapFile{Data: content, Mode: 0o644}
		return err
	})
}
