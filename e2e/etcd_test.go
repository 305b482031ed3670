package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/locksidecar/locksidecar/e2e/journal"
)

// TestEtcdLeaderFailure uses the chart with the example etcd cluster and the
// documented permissions. A held lock must survive the loss of etcd's leader.
func TestEtcdLeaderFailure(t *testing.T) {
	skipIfShort(t)
	s := newScenario(t, "etcd")
	s.loadExampleImages()
	s.apply("etcd.yaml")
	var members []string
	for _, name := range []string{"etcd-0", "etcd-1", "etcd-2"} {
		members = append(members, fmt.Sprintf("%s.etcd.%s.svc:2379", name, s.namespace))
		s.makeVolumeWritable(name)
	}

	if err := s.awaitReady(s.ctx(), s.namespace, "etcd-0", time.Minute); err != nil {
		t.Fatal(err)
	}

	for _, command := range []string{
		"user add root:secret", "user grant-role root root",
		"role add locks", "role grant-permission locks --prefix=true readwrite " + s.prefix(),
		"user add locksidecar:word", "user grant-role locksidecar locks", "auth enable",
	} {
		if _, err := s.execute(s.ctx(), s.namespace, "etcd-0", "etcd", strings.Fields("etcdctl "+command)...); err != nil {
			t.Fatal(err)
		}
	}

	credentials := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "etcd"}, StringData: map[string]string{"username": "locksidecar", "password": "word"}}
	if _, err := s.client.CoreV1().Secrets(s.namespace).Create(s.ctx(), credentials, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}

	addresses := strings.Join(members, ",")
	s.redis = ""
	h := newHelm(s)
	h.run(append([]string{"install", "locks", "../charts/locksidecar"},
		h.values("store.type=etcd", "store.etcd.addresses={"+addresses+"}", "store.etcd.existingSecret=etcd", "store.etcd.usernameKey=username")...)...)
	defer h.run("uninstall", "locks", "--wait")

	s.awaitInjection("30s")
	t.Logf("helm test:\n%s", h.run("test", "locks", "--timeout", "2m"))

	s.startInjected("holder", s.worker("-ttl=10s"))
	s.await(time.Minute, "the holder has the lock", eventFrom(journal.Enter, "holder", time.Time{}))
	s.startInjected("waiter", s.worker("-ttl=10s"))
	s.await(time.Minute, "the waiter has started", eventFrom(journal.Start, "waiter", time.Time{}))
	s.awaitQueued("waiter")

	leader, term := s.awaitEtcdLeader(addresses)
	s.signal(leader, "etcd", "KILL")
	t.Logf("killed the leader %s", leader)

	killed := time.Now()
	time.Sleep(20 * time.Second) // two TTLs, so an unrenewed lock would expire
	if holds := journal.Holds(s.events()); len(holds) != 1 || holds[0].Ended || holds[0].To.Before(killed.Add(15*time.Second)) {
		t.Errorf("want one uninterrupted hold, got this journal:\n%s", s.transcript())
	}
	if _, later := s.awaitEtcdLeader(addresses); later == term {
		t.Errorf("etcd's term is still %d, want an election", term)
	}

	s.deletePod("holder", nil)
	s.await(time.Minute, "the waiter has the lock", eventFrom(journal.Enter, "waiter", killed))
	s.checkMutualExclusion()
}

// awaitEtcdLeader returns the pod and the term of the leader. During an election, no member
// reports itself as the leader, or two do.
func (s *scenario) awaitEtcdLeader(addresses string) (pod string, term uint64) {
	s.Helper()
	s.eventually(time.Minute, "etcd has one leader", func() (bool, string) {
		out, err := s.execute(s.ctx(), s.namespace, "etcd-0", "etcd",
			"etcdctl", "endpoint", "status", "--user=root:secret", "--write-out=json", "--endpoints="+addresses)
		if err != nil {
			return false, err.Error()
		}

		var members []struct {
			Endpoint string
			Status   struct {
				Header struct {
					Member uint64 `json:"member_id"`
				}
				Leader, RaftTerm uint64
			}
		}
		if err := json.Unmarshal([]byte(out), &members); err != nil {
			s.Fatal(err)
		}

		leaders := 0
		for _, member := range members {
			if member.Status.Header.Member == member.Status.Leader {
				leaders++
				pod, _, _ = strings.Cut(member.Endpoint, ".")
				term = member.Status.RaftTerm
			}
		}
		return leaders == 1, out
	})
	return pod, term
}

// makeVolumeWritable lets the pod write to its volume. A hostPath volume is owned
// by root and ignores the pod's fsGroup.
func (s *scenario) makeVolumeWritable(pod string) {
	s.Helper()
	core := s.client.CoreV1()
	var dir, node string
	s.eventually(time.Minute, pod+" has a node and a volume", func() (bool, string) {
		p, err := core.Pods(s.namespace).Get(s.ctx(), pod, metav1.GetOptions{})
		if err != nil || p.Spec.NodeName == "" {
			return false, fmt.Sprint(err)
		}

		claim, err := core.PersistentVolumeClaims(s.namespace).Get(s.ctx(), "data-"+pod, metav1.GetOptions{})
		if err != nil || claim.Spec.VolumeName == "" {
			return false, fmt.Sprint(err)
		}

		volume, err := core.PersistentVolumes().Get(s.ctx(), claim.Spec.VolumeName, metav1.GetOptions{})
		if err == nil && volume.Spec.HostPath != nil {
			dir = volume.Spec.HostPath.Path
		}

		node = p.Spec.NodeName
		return err == nil, fmt.Sprint(err)
	})
	if dir != "" {
		s.onNode(s.T, node, "install", "-d", "-m", "777", dir)
	}
}

// startInjected creates an application pod that gets its sidecar from the chart.
func (s *scenario) startInjected(name string, app corev1.Container) {
	s.Helper()
	spec := s.podSpec(5*time.Second, app)
	spec.InitContainers = nil
	spec.Volumes = spec.Volumes[1:]
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: injectLabel}, Spec: spec}
	if _, err := s.client.CoreV1().Pods(s.namespace).Create(s.ctx(), pod, metav1.CreateOptions{}); err != nil {
		s.Fatal(err)
	}
}
