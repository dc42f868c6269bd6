package checklist

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/config"
	"ottla/internal/observe/health"
	"ottla/internal/observe/usage"
	"ottla/internal/policy"
)

// readyBroker passes all checks, but for the settings.
func readyBroker(t *testing.T, settings ...string) *Broker {
	t.Helper()
	c, err := config.Parse(config.Sources{Set: append([]string{
		"log.dirs=" + os.TempDir(), "default.replication.factor=3", "min.insync.replicas=2", "authorizer.class.name=" + config.StandardAuthorizer,
		"listeners=SSL://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093", "listener.security.protocol.map=SSL:SSL,CONTROLLER:SSL", "inter.broker.listener.name=SSL",
		"ssl.client.auth=required", "ssl.keystore.location=node.p12", "ssl.truststore.location=ca.p12", "super.users=User:CN=node",
	}, settings...)})
	if err != nil {
		t.Fatal(err)
	}
	return &Broker{Config: c, Replicas: c.Int(config.DefaultFactorKey), MinISR: c.Int(config.MinISRKey), MaxFiles: 100_000, MaxMaps: 65_530, Segments: 100,
		DefaultQuotas: []string{"producer_byte_rate", "consumer_byte_rate"}, Policies: rules("replicas=3..", "min.insync.replicas=2..", "unclean.leader.election.enable=false"),
		Disks: []Disk{{Path: "/d", FileSystem: "xfs", Sync: time.Millisecond}}, Health: health.Facts{Dirs: []health.Dir{{Path: "/d", Total: 100, Free: 31}}}}
}

// expect compares the findings that need action, as in "fail tls, warn racks".
func expect(t *testing.T, findings []Finding, want string) {
	t.Helper()
	var got []string
	for _, f := range findings {
		if (f.Status == Pass) != (f.Remedy == "") {
			t.Errorf("remedy of %+v", f)
		}
		if f.Status != Pass && f.Status != Manual {
			got = append(got, string(f.Status)+" "+f.Check)
		}
	}
	if got := strings.Join(slices.Compact(got), ", "); got != want {
		t.Errorf("found %q, want %q", got, want)
	}
}

func TestSettings(t *testing.T) {
	for setting, want := range map[string]string{
		"num.partitions=3": "", "default.replication.factor=2": "fail replication-factor", "min.insync.replicas=1": "fail min-isr",
		"min.insync.replicas=3": "warn min-isr", "unclean.leader.election.enable=true": "fail unclean-elections", "ottla.acks.durable=false": "fail durable-acks",
		"log.dirs=data": "fail log-dirs", "listener.name.ssl.ssl.client.auth=requested": "fail authentication", "num.partitoins=3": "warn configuration",
		"allow.everyone.if.no.acl.found=true": "fail authorization", "super.users=User:ANONYMOUS": "fail authorization",
		"listener.security.protocol.map=SSL:SSL,CONTROLLER:PLAINTEXT": "fail tls, fail authentication",
	} {
		t.Run(setting, func(t *testing.T) { expect(t, readyBroker(t, setting).Check(), want) })
	}
}

func TestBrokerFacts(t *testing.T) {
	for want, change := range map[string]func(*Broker){
		"fail topics":         func(b *Broker) { b.Health.Uncovered = []health.TopicDurability{{Name: "t", Replicas: 1}} },
		"fail protections":    func(b *Broker) { b.Health.Protections.NotFinalized = true },
		"warn disk-space":     func(b *Broker) { b.Health.Dirs[0].Free = 29 },
		"warn file-system":    func(b *Broker) { b.Disks[0].FileSystem = "nfs" },
		"fail file-system":    func(b *Broker) { b.Disks[0].FileSystem = "tmpfs" },
		"warn fsync":          func(b *Broker) { b.Disks[0].Slow = true },
		"unknown fsync":       func(b *Broker) { b.Disks[0].Failure = os.ErrDeadlineExceeded },
		"warn open-files":     func(b *Broker) { b.MaxFiles = 1024 },
		"warn memory-maps":    func(b *Broker) { b.Segments = 40_000 },
		"warn policies":       func(b *Broker) { b.Violators = []string{"legacy"} },
		"warn legacy-clients": func(b *Broker) { b.Legacy = []usage.LegacyUse{{Legacy: usage.LegacyScram}} },
		"warn quotas":         func(b *Broker) { b.DefaultQuotas = b.DefaultQuotas[:1] },
	} {
		b := readyBroker(t)
		change(b)
		expect(t, b.Check(), want)
	}
}

// rules returns those of settings, whose keys lack their common beginning.
func rules(settings ...string) policy.Rules {
	values := map[string]string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		values[config.PolicyKeyPrefix+key] = value
	}
	return policy.FromSettings(values)
}

func TestPoliciesMustEnforceTheFaultModel(t *testing.T) {
	const required = "replicas=3..5 min.insync.replicas=2 unclean.leader.election.enable=false "
	for settings, want := range map[string]string{
		required + "replicas.prefix.shop.=4":                   "",
		"retention.ms.prefix.nobody.=..":                       "`ottla policy set replicas=3.. min.insync.replicas=2.. unclean.leader.election.enable=false`",
		required + "replicas=2..":                              "`ottla policy set replicas=3..`",
		required + "replicas.prefix.tmp.=..":                   "`ottla policy set --prefix=tmp. replicas=3..`",
		required + "unclean.leader.election.enable=false,true": "`ottla policy set unclean.leader.election.enable=false`",
	} {
		got := (&Broker{Policies: rules(strings.Fields(settings)...)}).policies()
		if len(got) != 1 || (got[0].Status == Pass) != (want == "") || !strings.Contains(got[0].Remedy, want) {
			t.Errorf("%s: %+v, want the remedy %s", settings, got, want)
		}
	}
}

// readyCluster passes all checks. The client's clock is an hour late.
func readyCluster() *Cluster {
	c := &Cluster{Voters: []int32{1, 2, 3}}
	for i, rack := range []string{"a", "b", "c"} {
		c.Reports = append(c.Reports, Report{Broker: int32(i + 1), Rack: rack, MinAhead: time.Hour, MaxAhead: time.Hour})
	}
	return c
}

func TestClusterFacts(t *testing.T) {
	for want, change := range map[string]func(*Cluster){
		"":                         func(c *Cluster) { c.Reports[0].MaxAhead += time.Minute }, // a slow round trip
		"fail clocks":              func(c *Cluster) { c.Reports[0].MinAhead, c.Reports[0].MaxAhead = 0, 0 },
		"fail controllers":         func(c *Cluster) { c.Voters = c.Voters[:2] },
		"warn controllers":         func(c *Cluster) { c.Voters = append(c.Voters, 4) },
		"fail brokers, warn racks": func(c *Cluster) { c.Reports = c.Reports[:2] },
		"warn racks":               func(c *Cluster) { c.Reports[1].Rack = "" },
		"fail nodes":               func(c *Cluster) { c.Reports[2] = Report{Broker: 3, Rack: "c", Failure: errors.New("timeout")} },
		"fail health":              func(c *Cluster) { c.Problems = health.Problems(health.Facts{Unheard: true}) },
		"fail protections": func(c *Cluster) { // and not under health too
			b := readyBroker(t)
			b.Health.Protections.NotFinalized = true
			c.Problems, c.Reports[0].Findings = health.Problems(b.Health), b.Check()
		},
	} {
		c := readyCluster()
		change(c)
		expect(t, c.Check(), want)
	}
}

func TestBrokersThatDiffer(t *testing.T) {
	c := readyCluster()
	for i, factor := range []string{"3", "1", "3"} {
		c.Reports[i].Findings = readyBroker(t, "default.replication.factor="+factor).Check()
	}
	got := c.Check()
	if len(got) != len(Names())+1 || got[0].Check != "replication-factor" || !slices.Equal(got[0].Brokers, []int32{2}) {
		t.Errorf("%+v", got)
	}
}

func TestManualNamesEachCheck(t *testing.T) {
	page, err := os.ReadFile("../../../docs/howto/production.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range Names() {
		if !strings.Contains(string(page), "`"+name+"`") {
			t.Errorf("production.md does not name the check %s", name)
		}
	}
}
