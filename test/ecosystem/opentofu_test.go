//go:build ecosystem && linux

package ecosystem

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/test/testenv"
)

// testOpenTofu: the Kafka provider creates, changes and destroys a topic, a user, an ACL and a
// quota. After each apply its plan is empty, and it repairs a setting that was changed by hand.
func testOpenTofu(t *testing.T, c *cluster) {
	bin, err := testenv.Conda(t.Context(), "opentofu=1.11.5")
	must(t, err)
	provider, err := testenv.GoProgram(t.Context(), "github.com/Mongey/terraform-provider-kafka@v0.13.1")
	must(t, err)
	dir := t.TempDir()
	render(t, dir, "main.tf", c.user(t, "tofu", "--operation alter,alterconfigs,describe,describeconfigs --cluster",
		"--operation create,delete,alter,alterconfigs --topic tofu. --resource-pattern-type prefixed"))
	// With this override OpenTofu needs no init, and asks no registry.
	override := fmt.Appendf(nil, "provider_installation {\n  dev_overrides { %q = %q }\n}\n", "localhost/mongey/kafka", filepath.Dir(provider))
	must(t, os.WriteFile(filepath.Join(dir, ".tofurc"), override, 0o600))
	tofu := func(line string) {
		t.Helper()
		// Resources in parallel race for a connection in the provider's sarama 1.46: Broker.Open
		// marks it as open before it takes the lock, and others fail with "broker not connected".
		cmd := exec.Command(filepath.Join(bin, "tofu"), append(strings.Fields(line), "-no-color", "-input=false", "-parallelism=1")...)
		cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "CHECKPOINT_DISABLE=1", "AWS_EC2_METADATA_DISABLED=true"}
		_, err := run(cmd)
		must(t, err)
	}
	awaitResources := func(want ...string) {
		t.Helper()
		testenv.Eventually(t, timeout, func() error {
			got, err := c.tofuResources(t)
			return errors.Join(err, equal("resources", got, want))
		})
	}

	tofu("apply -auto-approve -var changed=false")
	awaitResources("acl READ PREFIXED tofu.", "password first", "quota producer_byte_rate=1000000",
		"setting retention.ms=3600000", "setting segment.bytes=16777216", "topic 2 partitions, 4 replicas")
	tofu("plan -detailed-exitcode -var changed=false")

	changed := []string{"acl WRITE PREFIXED tofu.", "password second", "quota producer_byte_rate=2000000",
		"setting cleanup.policy=compact", "setting retention.ms=7200000", "topic 4 partitions, 12 replicas"}
	tofu("apply -auto-approve -var changed=true")
	awaitResources(changed...)
	tofu("plan -detailed-exitcode -var changed=true")

	_, err = c.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("1000")}}, "tofu.orders")
	must(t, err)
	awaitResources(slices.Replace(slices.Clone(changed), 4, 5, "setting retention.ms=1000")...)
	tofu("apply -auto-approve -var changed=true")
	awaitResources(changed...)

	tofu("destroy -auto-approve -var changed=true")
	awaitResources()
}

// tofuResources returns what the cluster has of testdata/main.tf, as sorted lines.
func (c *cluster) tofuResources(t *testing.T) (lines []string, err error) {
	ctx := t.Context()
	topics, topicsErr := c.admin.ListTopics(ctx)
	configs, configsErr := c.admin.DescribeTopicConfigs(ctx, "tofu.orders")
	acls, aclsErr := c.admin.DescribeACLs(ctx, kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).
		Allow("User:shop").AllowHosts().Operations(kadm.OpAny))
	quotas, quotasErr := c.admin.DescribeClientQuotas(ctx, false, []kadm.DescribeClientQuotaComponent{{Type: "user", MatchName: new("shop")}})
	if err := errors.Join(topicsErr, configsErr, aclsErr, quotasErr); err != nil {
		return nil, err
	}
	if topic, ok := topics["tofu.orders"]; ok {
		replicas := 0
		for _, p := range topic.Partitions {
			replicas += len(p.ISR)
		}
		lines = append(lines, fmt.Sprintf("topic %d partitions, %d replicas", len(topic.Partitions), replicas))
	}
	for _, setting := range configs[0].Configs {
		if setting.Source == kmsg.ConfigSourceDynamicTopicConfig {
			lines = append(lines, "setting "+setting.Key+"="+setting.MaybeValue())
		}
	}
	for _, acl := range acls[0].Described {
		lines = append(lines, fmt.Sprint("acl ", acl.Operation, " ", acl.Pattern, " ", acl.Name))
	}
	for _, quota := range quotas {
		for _, value := range quota.Values {
			lines = append(lines, fmt.Sprintf("quota %s=%.0f", value.Key, value.Value))
		}
	}
	for _, password := range []string{"first", "second"} {
		// franz-go uses the first of its mechanisms that the broker supports.
		shop, err := kgo.NewClient(slices.Concat([]kgo.Opt{kgo.SASL(scram.Auth{User: "shop", Pass: password}.AsSha512Mechanism())}, c.options)...)
		if err != nil {
			return nil, err
		}
		err = shop.Ping(ctx)
		shop.Close()
		if err == nil {
			lines = append(lines, "password "+password)
		} else if !errors.Is(err, kerr.SaslAuthenticationFailed) {
			return nil, err
		}
	}
	slices.Sort(lines)
	return lines, nil
}
