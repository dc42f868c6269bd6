//go:build kubernetes

package deploy

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/deploy/sandbox"
)

// These tests do what the manual says, with its values and commands.

// TestClusterGateway has clients outside come through TLSRoutes, which Traefik serves. The pods run
// as an arbitrary user. Meanwhile their volumes are enlarged, and they are updated.
func TestClusterGateway(t *testing.T) {
	onKubernetes(t, func(c *cluster) {
		c.startGateway()
		s := newSecured(c)
		s.resolve = func(string) string { return controlPlane }
		c.helm(slices.Concat([]string{"install", "ottla", chart}, documentedFiles(c.t, "gateway-values.yaml"), documentedFiles(c.t, "user-values.yaml"),
			set("external.tlsSecret=ottla-external", "external.host=kafka-$(ORDINAL)."+domain))...)
		c.awaitReady()
		c.createTopic()
		w := newWriters(c)
		w.start(append(s.access("kafka-bootstrap."+domain+":443", asAdmin), kgo.AlwaysRetryEOF()))
		w.within(noticeable, "the volumes are enlarged", c.enlargeVolumes)
		w.within(noticeable, "all pods are updated", func() { c.upgrade("podLabels.run=second") })
		w.check()
	}, func(t *testing.T, s *sandbox.Setup) {
		s.Conda("traefik=3.7.1")
		s.Share("definitions", filepath.Join(downloadModule(t, "sigs.k8s.io/gateway-api@v1.5.1"), "config/crd/standard"))
	})
}

// startGateway creates the manual's Gateway, and runs Traefik as its controller and proxy.
func (c *cluster) startGateway() {
	c.t.Helper()
	c.kubectl("apply", "--server-side", "--filename", c.box.Shared["definitions"])
	c.kubectl("wait", "--for", "condition=Established", "customresourcedefinitions", "--all")
	c.kubectl("create", "namespace", "gateways")
	c.apply(`{"apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass", "metadata": {"name": "my-class"},
		"spec": {"controllerName": "traefik.io/gateway-controller"}}`)
	c.apply(strings.ReplaceAll(fileText(c.t, documentedFiles(c.t, "gateway.yaml")[1]), "example.com", domain))
	c.start("traefik", "--providers.kubernetesgateway", "--entrypoints.kafka.address="+controlPlane+":443",
		"--global.checknewversion=false", "--global.sendanonymoususage=false", "--log.level=INFO")
}

// enlargeVolumes shows that the chart refuses a larger size by itself, and that the guide's steps
// restart no pod. A volume is a directory here, so only its claim grows.
func (c *cluster) enlargeVolumes() {
	c.t.Helper()
	out, err := helm(c.t, "upgrade", "ottla", chart, "--reuse-values", "--set", "brokers.storage=200Gi").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "--cascade=orphan") {
		c.t.Errorf("the chart does not name the steps: %v\n%s", err, out)
	}
	const pods, sizes = "--output=jsonpath={.items[*].metadata.uid}", "--output=jsonpath={..requests.storage}"
	before := c.kubectl("get", "pods", pods)
	c.follow("kubernetes-volumes.md")
	c.awaitReady()
	if got := c.kubectl("get", "pvc,statefulset", "-l", "app.kubernetes.io/component=broker", sizes); got != "200Gi 200Gi 200Gi 200Gi" {
		c.t.Errorf("the claims and their template request %s", got)
	}
	if c.kubectl("get", "pods", pods) != before {
		c.t.Error("a pod was replaced")
	}
}

// TestClusterNamespaces shows what the autoscaling guide warns of, and its cure. The pods stay
// pending, so no broker is ready.
func TestClusterNamespaces(t *testing.T) {
	onKubernetes(t, func(c *cluster) {
		c.beginUpgrade("autoscale.by=hpa", "pod.nodeSelector.no=node")
		c.kubectl("wait", "--for", "condition=Available=false", "apiservice/v1beta1.external.metrics.k8s.io")
		c.kubectl("create", "namespace", "other")
		c.kubectl("delete", "--wait=false", "namespace/other")
		c.kubectl("wait", "--for", "condition=NamespaceDeletionDiscoveryFailure", "--timeout", patience.String(), "namespace/other")
		c.follow("kubernetes-autoscaling.md")
		await(c.t, "the namespace is deleted", func() error {
			if left := c.kubectl("get", "--ignore-not-found", "namespace/other"); left != "" {
				return errors.New(left)
			}
			return nil
		})
	})
}

// follow runs the one block of commands of a how-to, in the root of the repository.
func (c *cluster) follow(guide string) {
	c.t.Helper()
	blocks := regexp.MustCompile("(?s)```sh needs Kubernetes\n(.*?)```").FindAllStringSubmatch(fileText(c.t, "../docs/howto/"+guide), -1)
	if len(blocks) != 1 {
		c.t.Fatalf("%s has %d blocks of commands", guide, len(blocks))
	}
	cmd := exec.CommandContext(c.t.Context(), "sh", "-ec", blocks[0][1])
	cmd.Dir = ".."
	if out, err := cmd.CombinedOutput(); err != nil {
		c.must(fmt.Errorf("the commands of %s: %w\n%s", guide, err, out))
	}
}
