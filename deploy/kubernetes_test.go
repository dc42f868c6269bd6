//go:build kubernetes

package deploy

import (
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/sys/unix"

	"ottla/deploy/sandbox"
	"ottla/test/authority"
	"ottla/test/testenv"
)

var kubernetes = flag.String("kubernetes", "1.34.3", "a version of Kubernetes that conda-forge has, or a directory with the programs of any other")

// The network of a sandbox, as the files of testdata/kubernetes also have it. Node N has the
// address 10.240.0.1N, and its pods have 10.241.N.0/24.
const (
	controlPlane  = "10.240.0.1" // also of the DNS server, and of the test's own clients and servers
	firstNode     = "10.240.0.11"
	services      = "10.242.0.0/24"
	loadBalancers = "10.243.0.0/24"
	configuration = "testdata/kubernetes/"
)

// onKubernetes runs a test in a sandbox that has Kubernetes with three nodes: real kubelets,
// containerd, kube-proxy and CoreDNS. The nodes have the image of make image, and the images that
// prepare shares under a name that ends in .tar.
func onKubernetes(t *testing.T, test func(*cluster), prepare ...func(*testing.T, *sandbox.Setup)) {
	t.Parallel()
	sandbox.Run(t, func(s *sandbox.Setup) {
		installKubernetes(s)
		s.Share("repository", "..")
		s.Share("ottla.tar", builtImage(t))
		for _, p := range prepare {
			p(t, s)
		}
	}, func(box *sandbox.Box) {
		c := &cluster{t: t, box: box}
		c.startNetwork()
		c.startControlPlane()
		c.collectImages()
		c.addNodes(3)
		test(c)
	})
}

func installKubernetes(s *sandbox.Setup) {
	if filepath.IsAbs(*kubernetes) {
		s.Programs(*kubernetes)
	} else {
		for _, part := range []string{"server", "node", "client"} {
			s.Conda("kubernetes-" + part + "=" + *kubernetes)
		}
	}
	for _, spec := range []string{"etcd=3.4.16", "coredns=1.8.4", helmPackage} {
		s.Conda(spec)
	}
	s.Debian("iptables", "libseccomp2")
	s.Share("cni", filepath.Join(s.Unpack("containerd", "runc", "containernetworking-plugins"), "usr/lib/cni"))
}

// withJava gives the sandbox the program testdata/java/Writer.java.
func withJava(t *testing.T, s *sandbox.Setup) {
	jars, err := testenv.KafkaJars(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	classes, err := testenv.Classes(t.Context(), "kubernetes-java", jars, os.DirFS("testdata/java"))
	if err != nil {
		t.Fatal(err)
	}
	s.Installed("java") // the one that is as new as the compiler
	s.Share("jars", jars)
	s.Share("classes", classes)
}

func (c *cluster) startNetwork() {
	c.t.Helper()
	// Without an address of its own, a bridge changes it with its ports.
	c.ip("link add nodes up address 02:00:00:00:00:01 type bridge")
	c.ip("address add " + controlPlane + "/24 dev nodes")
	c.ip("route add " + services + " via " + firstNode)
	c.ip("route add " + loadBalancers + " via " + firstNode)
	c.must(unix.Mount(configuration+"resolv.conf", "/etc/resolv.conf", "", unix.MS_BIND, ""))
}

func (c *cluster) ip(args string) {
	c.t.Helper()
	if out, err := exec.CommandContext(c.t.Context(), "ip", strings.Fields(args)...).CombinedOutput(); err != nil {
		c.t.Fatalf("ip %s: %v\n%s", args, err, out)
	}
}

// startControlPlane starts etcd, Kubernetes' servers and CoreDNS. All their clients are one
// administrator.
func (c *cluster) startControlPlane() {
	c.t.Helper()
	ca, token := authority.New(c.t), rand.Text()
	key, certificate := ca.SignApart(authority.Subject{Name: "kubernetes", Hosts: []string{controlPlane, "10.242.0.1"}})
	caFile, keyFile, certificateFile := c.write("ca.crt", ca.PEM), c.write("server.key", key), c.write("server.crt", certificate)
	kubeconfig := c.write("kubeconfig", fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}], "users": [{"name": "admin", "user": {"token": %q}}],
		"clusters": [{"name": "test", "cluster": {"server": "https://%s:6443", "certificate-authority": %q}}]}`, token, controlPlane, caFile))
	c.must(os.Setenv("KUBECONFIG", kubeconfig)) // this process runs no other test

	const etcd = "http://127.0.0.1:2379"
	c.start("etcd", "--data-dir", c.file("etcd"), "--unsafe-no-fsync", "--listen-client-urls", etcd, "--advertise-client-urls", etcd)
	c.start("kube-apiserver", "--etcd-servers", etcd, "--bind-address", controlPlane, "--advertise-address", controlPlane,
		"--tls-cert-file", certificateFile, "--tls-private-key-file", keyFile, "--authorization-mode", "RBAC",
		"--token-auth-file", c.write("tokens.csv", token+",admin,admin,system:masters\n"),
		"--service-account-issuer", "https://kubernetes.default.svc", "--service-account-key-file", certificateFile,
		"--service-account-signing-key-file", keyFile, "--service-cluster-ip-range", services,
		"--kubelet-preferred-address-types", "InternalIP", "--enable-aggregator-routing")
	await(c.t, "the API server is ready", func() error {
		_, err := c.tryKubectl(nil, "get", "--raw", "/readyz")
		return err
	})
	// The chart's admission policy knows the StatefulSet controller by its service account.
	c.start("kube-controller-manager", "--kubeconfig", kubeconfig, "--leader-elect=false", "--secure-port=0",
		"--use-service-account-credentials", "--service-account-private-key-file", keyFile, "--root-ca-file", caFile)
	c.start("kube-scheduler", "--kubeconfig", kubeconfig, "--leader-elect=false", "--secure-port=0")
	c.start("coredns", "-conf", configuration+"Corefile")
	c.apply(`{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
		"metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
		"volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": true}`)
}

// start runs a program until the sandbox ends.
func (c *cluster) start(program string, args ...string) {
	c.t.Helper()
	output, err := os.Create(c.file(program + ".log"))
	c.must(err)
	defer output.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = output, output
	c.must(cmd.Start())
}

// collectImages fills the directory whose images each node imports. None is pulled.
func (c *cluster) collectImages() {
	c.t.Helper()
	pause, err := os.ReadFile(c.box.Init)
	c.must(errors.Join(err, os.Mkdir(c.file("images"), 0o755)))
	c.must(sandbox.PackImage(c.file("images/pause.tar"), "localhost/pause:1", fstest.MapFS{"pause": {Data: pause, Mode: 0o755}}, "/pause", "-P"))
	for name, path := range c.box.Shared {
		if strings.HasSuffix(name, ".tar") {
			c.must(os.Symlink(path, c.file("images/"+name)))
		}
	}
}

// addNodes starts further nodes, up to four in all, and returns when they are ready. Each offers
// all CPUs and all memory of the machine.
func (c *cluster) addNodes(count int) {
	c.t.Helper()
	for range count {
		n := strconv.Itoa(len(c.nodes) + 1)
		name := "node-" + n
		c.nodes = append(c.nodes, name)
		c.box.StartMachine(c.t, name, func(pid int) {
			c.ip(fmt.Sprintf("link add %s master nodes up type veth peer name eth0 netns %d", name, pid))
			c.ip("route add 10.241." + n + ".0/24 via 10.240.0.1" + n)
		}, "sh", configuration+"node.sh", n, c.box.Dir, c.box.Shared["cni"])
		c.createVolumes(name)
	}
	await(c.t, "the nodes are ready; NODE/console and NODE/log have their logs", func() error {
		_, err := c.tryKubectl(nil, append([]string{"wait", "--for", "condition=Ready", "node"}, c.nodes...)...)
		return err
	})
}

// createVolumes gives a node local volumes, to which the kubelet applies fsGroup. A volume is a
// directory, and is not used again after its claim is deleted.
func (c *cluster) createVolumes(node string) {
	c.t.Helper()
	var volumes strings.Builder
	for i := range 10 {
		name := fmt.Sprintf("%s-%d", node, i)
		c.must(os.MkdirAll(c.file("volumes/"+name+"/lost+found"), 0o755))
		fmt.Fprintf(&volumes, `{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": %q}, "spec": {"storageClassName": "local",
			"capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": %q}, "nodeAffinity": {"required":
			{"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [%q]}]}]}}}}`,
			name, c.file("volumes/"+name), node)
	}
	c.apply(volumes.String())
}
