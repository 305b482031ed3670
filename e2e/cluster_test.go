package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	kindconfig "sigs.k8s.io/kind/pkg/apis/config/v1alpha4"
	"sigs.k8s.io/kind/pkg/cluster"
	"sigs.k8s.io/kind/pkg/cluster/nodes"
	"sigs.k8s.io/kind/pkg/cmd"
	kindexec "sigs.k8s.io/kind/pkg/exec"
)

// kindCluster is a cluster with the test images.
type kindCluster struct {
	once sync.Once
	err  error

	featureGates  map[string]bool
	runtimeConfig map[string]string
	kubeletConfig string // YAML

	dir      string // temporary directory
	name     string
	kept     bool
	provider *cluster.Provider
	rest     *rest.Config
	client   *kubernetes.Clientset
	nodes    []nodes.Node
	images   images
}

// sharedCluster is the cluster of most scenarios. It is created on first use.
var sharedCluster kindCluster

// journalMount is the path of the journal directory on every node.
const journalMount = "/journal"

// getCluster returns the cluster, creating it if necessary.
func getCluster(t *testing.T) *kindCluster {
	t.Helper()
	c := &sharedCluster
	c.once.Do(func() {
		c.kept = keep()
		c.err = c.setUp(context.Background(), wantedNodes())
	})
	if c.err != nil {
		t.Fatal(c.err)
	}
	return c
}

// wantedNodes returns the size of the cluster.
func wantedNodes() int {
	if n, err := strconv.Atoi(os.Getenv("E2E_NODES")); err == nil && n > 0 {
		return n
	}
	if testing.Short() {
		return 1
	}
	return 3
}

// keep reports whether the cluster should be kept for the next run.
func keep() bool { return os.Getenv("E2E_KEEP") != "" }

func (c *kindCluster) setUp(ctx context.Context, size int) (err error) {
	if err := exec.CommandContext(ctx, "docker", "info").Run(); err != nil {
		return fmt.Errorf("cannot reach Docker (docker info): %w", err)
	}
	if c.dir, err = os.MkdirTemp("", "locksidecar-e2e-"); err != nil {
		return err
	}
	if lacksSysResource() {
		if err := installDockerWrapper(c.dir); err != nil {
			return err
		}
	}

	c.name = fmt.Sprintf("locksidecar-e2e-%d", size)
	if !c.kept {
		c.name += "-" + strconv.FormatInt(time.Now().Unix()%100000, 10)
	}

	engine, err := cluster.DetectNodeProvider()
	if err != nil {
		return err
	}

	c.provider = cluster.NewProvider(engine, cluster.ProviderWithLogger(cmd.NewLogger()))
	existing, err := c.provider.List()
	if err != nil {
		return err
	}
	if !slices.Contains(existing, c.name) {
		if err := c.create(size); err != nil {
			return err
		}
	}
	if err := c.connect(); err != nil {
		return err
	}
	if c.nodes, err = c.provider.ListInternalNodes(c.name); err != nil {
		return err
	}

	sortNodes(c.nodes)
	version, err := c.client.Discovery().ServerVersion()
	if err != nil {
		return err
	}

	measured.Kubernetes = version.GitVersion
	c.images, err = buildImages(ctx, c.dir, c.nodes)
	return err
}

// create creates the cluster from KIND_NODE_IMAGE, or from kind's default image.
func (c *kindCluster) create(size int) error {
	mount := kindconfig.Mount{HostPath: c.hostJournals(), ContainerPath: journalMount}
	if err := os.MkdirAll(mount.HostPath, 0o755); err != nil {
		return err
	}

	config := &kindconfig.Cluster{Name: c.name, FeatureGates: c.featureGates, RuntimeConfig: c.runtimeConfig}
	for i := range size {
		role := kindconfig.WorkerRole
		if i == 0 {
			role = kindconfig.ControlPlaneRole
		}
		config.Nodes = append(config.Nodes, kindconfig.Node{Role: role, ExtraMounts: []kindconfig.Mount{mount}})
	}

	kubelet := c.kubeletConfig
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); errors.Is(err, os.ErrNotExist) {
		kubelet += "failCgroupV1: false\n" // by default, the kubelet refuses to start with cgroup v1
	}
	if kubelet != "" {
		config.KubeadmConfigPatches = []string{"kind: KubeletConfiguration\n" + kubelet}
	}

	options := []cluster.CreateOption{
		cluster.CreateWithV1Alpha4Config(config),
		cluster.CreateWithKubeconfigPath(filepath.Join(c.dir, "kubeconfig")),
		cluster.CreateWithWaitForReady(3 * time.Minute),
		cluster.CreateWithRetain(c.kept),
		cluster.CreateWithDisplayUsage(false), cluster.CreateWithDisplaySalutation(false),
	}

	if err := chooseSnapshotter(); err != nil {
		return err
	}
	if image := os.Getenv("KIND_NODE_IMAGE"); image != "" {
		options = append(options, cluster.CreateWithNodeImage(image))
	}

	err := c.provider.Create(c.name, options...)
	if failed := kindexec.RunErrorForError(err); failed != nil {
		return fmt.Errorf("%w\n%s", err, failed.Output)
	}
	return err
}

// chooseSnapshotter overrides kind's choice of containerd snapshotter. If Docker
// uses fuse-overlayfs, kind selects it too, but some node images lack that binary.
// Nodes store their images in a host volume, so they do not need FUSE.
func chooseSnapshotter() error {
	const name = "KIND_EXPERIMENTAL_CONTAINERD_SNAPSHOTTER"
	driver, err := exec.Command("docker", "info", "--format", "{{.Driver}}").Output()
	if err != nil || os.Getenv(name) != "" || strings.TrimSpace(string(driver)) != "fuse-overlayfs" {
		return err
	}

	systems, err := os.ReadFile("/proc/filesystems")
	if err != nil {
		return err
	}
	if strings.Contains(string(systems), "\toverlay\n") {
		return os.Setenv(name, "overlayfs")
	}
	return os.Setenv(name, "native")
}

// hostJournals returns the host directory that the nodes mount at journalMount.
func (c *kindCluster) hostJournals() string {
	return filepath.Join(os.TempDir(), c.name+"-journals")
}

func (c *kindCluster) connect() error {
	text, err := c.provider.KubeConfig(c.name, false)
	if err != nil {
		return err
	}
	if c.rest, err = clientcmd.RESTConfigFromKubeConfig([]byte(text)); err != nil {
		return err
	}
	c.rest.QPS = 100
	c.rest.Burst = 200
	c.client, err = kubernetes.NewForConfig(c.rest)
	return err
}

// tearDown deletes the temporary files and, unless E2E_KEEP is set, the cluster.
func (c *kindCluster) tearDown() error {
	if c.dir == "" {
		return nil
	}
	var err error
	if c.kept {
		fmt.Fprintf(os.Stderr, "e2e: the cluster %s is kept; remove it with: docker rm -fv $(docker ps -aq --filter label=io.x-k8s.kind.cluster=%s)\n", c.name, c.name)
	} else if c.provider != nil {
		err = errors.Join(c.provider.Delete(c.name, filepath.Join(c.dir, "kubeconfig")), os.RemoveAll(c.hostJournals()))
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}

// node returns the node with the given name.
func (c *kindCluster) node(name string) (nodes.Node, error) {
	for _, n := range c.nodes {
		if n.String() == name {
			return n, nil
		}
	}
	return nil, fmt.Errorf("no node %q", name)
}

// onNode runs a command on a node and returns its output.
func (c *kindCluster) onNode(t *testing.T, name string, command ...string) string {
	t.Helper()
	n, err := c.node(name)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := n.CommandContext(t.Context(), command[0], command[1:]...).SetStdout(&out).SetStderr(&out).Run(); err != nil {
		t.Fatalf("%s: %q: %v\n%s", name, command, err, out.String())
	}
	return out.String()
}
