package checklist

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/auth/sasl"
	"ottla/internal/base/humanize"
	"ottla/internal/config"
	"ottla/internal/observe/health"
	"ottla/internal/observe/usage"
	"ottla/internal/policy"
)

// A Broker has the facts of one broker.
type Broker struct {
	Config *config.Config // with the dynamic settings
	// Replicas is the replication factor of a new topic. MinISR is min.insync.replicas of a topic
	// with three replicas. Both are in force, whether they are set or not.
	Replicas, MinISR int
	// Health has all uncovered topics, also in a cluster of fewer than three brokers.
	Health            health.Facts
	Disks             []Disk
	MaxFiles, MaxMaps int // limits of the process; math.MaxInt32 if there is none
	Segments          int // in its log directories
	// DefaultQuotas are the keys of the quotas that limit every user and client id.
	DefaultQuotas []string
	Policies      policy.Rules
	Violators     []string // the topics that violate one of Policies, sorted
	Legacy        []usage.LegacyUse
}

// A Disk is the result of probing a log directory.
type Disk struct {
	Path       string
	FileSystem string // empty if unknown
	Sync       time.Duration
	Slow       bool  // acks=all suffers from Sync
	Failure    error // why Sync is unknown, or nil
}

const (
	minOpenFiles = 100_000
	maxDiskUse   = 0.7 // leaves room for the replicas of a failed broker
)

var brokerChecks = []check[*Broker]{
	{"replication-factor", (*Broker).replicationFactor},
	{"min-isr", (*Broker).minISR},
	{"unclean-elections", setting("unclean.leader.election.enable", false)},
	{"durable-acks", setting("ottla.acks.durable", true)},
	{"topics", problem(health.OutsideFaultModel, "the fault model covers all topics")},
	{"protections", problem(health.ProtectionsOff, "all protections of acknowledged records are enabled")},
	{"log-dirs", (*Broker).logDirs},
	{"disk-space", (*Broker).diskSpace},
	{"file-system", (*Broker).fileSystems},
	{"fsync", (*Broker).fsync},
	{"open-files", (*Broker).openFiles},
	{"memory-maps", (*Broker).memoryMaps},
	{"configuration", (*Broker).configuration},
	{"tls", (*Broker).tls},
	{"authentication", (*Broker).authentication},
	{"authorization", (*Broker).authorization},
	{"quotas", (*Broker).quotas},
	{"policies", (*Broker).policies},
	{"legacy-clients", (*Broker).legacyClients},
}

// Check returns the broker's findings.
func (b *Broker) Check() []Finding { return run(brokerChecks, b) }

func (b *Broker) replicationFactor() []Finding {
	remedy := "Add brokers until there are three. Then run `ottla cluster upgrade`."
	if b.Config.IsSet(config.DefaultFactorKey) {
		remedy = "Remove it from the file of each node, and restart them."
	}
	return found("default.replication.factor=%d", b.Replicas).require(b.Replicas >= health.CoveredReplicas, Fail, remedy)
}

func (b *Broker) minISR() []Finding {
	const remedy = "Run `ottla config set cluster min.insync.replicas=2`."
	f := found("min.insync.replicas=%d for three replicas", b.MinISR)
	if b.MinISR >= max(b.Replicas, health.CoveredReplicas) {
		return f.require(false, Warn, "Writes stop whenever one replica is away. "+remedy)
	}
	return f.require(b.MinISR >= health.CoveredMinISR, Fail, remedy)
}

// setting returns the check of a dynamic boolean setting.
func setting(key string, want bool) func(*Broker) []Finding {
	return func(b *Broker) []Finding {
		have := b.Config.Bool(key)
		return found("%s=%t", key, have).require(have == want, Fail, fmt.Sprintf("Run `ottla config set cluster %s=%t`.", key, want))
	}
}

// problem returns a check that fails for a kind of problem, of which health only warns.
func problem(kind health.Kind, otherwise string) func(*Broker) []Finding {
	return func(b *Broker) (out []Finding) {
		for _, p := range health.Problems(b.Health) {
			if p.Kind == kind {
				out = append(out, Finding{Status: Fail, Detail: p.What, Remedy: p.Means})
			}
		}
		return orElse(out, otherwise)
	}
}

func (b *Broker) logDirs() (out []Finding) {
	for _, dir := range append([]string{b.Config.MetadataLogDir()}, b.Config.LogDirs()...) {
		if !filepath.IsAbs(dir) {
			out = append(out, Finding{Status: Fail, Detail: dir + " depends on the working directory", Remedy: "Use absolute paths in log.dirs and metadata.log.dir."})
		}
	}
	return orElse(out, "all paths are absolute")
}

func (b *Broker) diskSpace() (out []Finding) {
	for _, d := range b.Health.Dirs {
		if d.Total == 0 {
			out = append(out, Finding{Status: Unknown, Detail: "the size of " + d.Path + " is unknown", Remedy: "Check it with df."})
		} else if used := 1 - float64(d.Free)/float64(d.Total); used > maxDiskUse {
			out = append(out, Finding{Status: Warn, Detail: fmt.Sprintf("%s is %.0f %% full", d.Path, 100*used),
				Remedy: "Add disks or brokers, or lower the retention. `ottla cluster usage` shows the largest prefixes."})
		}
	}
	return orElse(out, fmt.Sprintf("no disk is more than %.0f %% full", 100*maxDiskUse))
}

func (b *Broker) fileSystems() (out []Finding) {
	const remedy = "Use a local or block disk with ext4 or XFS."
	for _, d := range b.Disks {
		switch d.FileSystem {
		case "ext4", "xfs":
		case "":
			out = append(out, Finding{Status: Unknown, Detail: "the file system of " + d.Path + " is unknown", Remedy: remedy})
		case "tmpfs":
			out = append(out, Finding{Status: Fail, Detail: d.Path + " is in memory", Remedy: remedy})
		default:
			out = append(out, Finding{Status: Warn, Detail: d.Path + " is on " + d.FileSystem, Remedy: remedy})
		}
	}
	return orElse(out, "ext4 or XFS")
}

func (b *Broker) fsync() (out []Finding) {
	for _, d := range b.Disks {
		if d.Failure != nil {
			out = append(out, Finding{Status: Unknown, Detail: fmt.Sprintf("%s: %v", d.Path, d.Failure), Remedy: "Run `ottla config check FILE` on that machine."})
			continue
		}
		out = append(out, found("%s in %s", humanize.Latency(d.Sync), d.Path).require(!d.Slow, Warn, "acks=all waits for each fsync. Use a faster disk.")...)
	}
	return out
}

func limit(n int) string {
	if n == math.MaxInt32 {
		return "no limit"
	}
	return "a limit of " + humanize.Count(n)
}

func (b *Broker) openFiles() []Finding {
	return found("%s", limit(b.MaxFiles)).require(b.MaxFiles >= minOpenFiles, Warn, fmt.Sprintf("Raise it to %d, by LimitNOFILE or `ulimit -n`.", minOpenFiles))
}

func (b *Broker) memoryMaps() []Finding {
	return found("%s", limit(b.MaxMaps)).require(b.MaxMaps >= 2*b.Segments, Warn,
		fmt.Sprintf("Raise vm.max_map_count to twice the number of segments, which is %d.", b.Segments))
}

// configuration counts the warnings. Their texts can quote any line of the node's file.
func (b *Broker) configuration() []Finding {
	n := len(b.Config.Warnings())
	return found("%s", humanize.Plural(n, "warning")).require(n == 0, Warn, "Run `ottla config check FILE` on that machine.")
}

// legacyClients names the clients that would fail after a migration to Apache Kafka 4.
func (b *Broker) legacyClients() []Finding {
	var clients []string
	for _, u := range b.Legacy {
		clients = append(clients, fmt.Sprintf("%q of user %q (%s)", u.ID, u.User, u.Legacy))
	}
	if len(clients) == 0 {
		return []Finding{found("no client was seen that Apache Kafka 4 would refuse")}
	}
	slices.Sort(clients) // so that the findings of brokers can be merged
	return found("Apache Kafka 4 would refuse %s", humanize.Few(clients, 10)).require(false, Warn,
		"Upgrade these clients before you go back to Apache Kafka. `ottla cluster usage` lists all, with their last request.")
}

const securityGuide = "See docs/howto/secure-running.md."

func (b *Broker) tls() (out []Finding) {
	for _, l := range b.Config.Listeners() {
		if !strings.HasSuffix(l.SecurityProtocol, "SSL") {
			out = append(out, Finding{Status: Fail, Detail: "listener " + l.Name + " is not encrypted", Remedy: "Use SASL_SSL or SSL. " + securityGuide})
		}
	}
	return orElse(out, "all Kafka listeners are encrypted")
}

func (b *Broker) authentication() (out []Finding) {
	for _, l := range b.Config.Listeners() {
		s := b.Config.Listener(l.Name)
		switch {
		case l.SecurityProtocol == "SSL" && s.String("ssl.client.auth") == "required":
		case !l.UsesSASL():
			out = append(out, Finding{Status: Fail, Detail: "listener " + l.Name + " admits anonymous clients", Remedy: "Use SASL, or ssl.client.auth=required. " + securityGuide})
		case slices.Contains(s.List("sasl.enabled.mechanisms"), sasl.OAUTHBEARER) && s.Mechanism(sasl.OAUTHBEARER).String("sasl.oauthbearer.jwks.endpoint.url") == "":
			out = append(out, Finding{Status: Fail, Detail: "listener " + l.Name + " accepts unsigned tokens", Remedy: "Set sasl.oauthbearer.jwks.endpoint.url."})
		}
	}
	return orElse(out, "all Kafka listeners authenticate their clients")
}

func (b *Broker) authorization() []Finding {
	switch {
	case b.Config.String("authorizer.class.name") == "":
		return []Finding{{Status: Fail, Detail: "ACLs are disabled", Remedy: "Set authorizer.class.name. " + securityGuide}}
	case b.Config.Bool("allow.everyone.if.no.acl.found"):
		return []Finding{{Status: Fail, Detail: "resources without an ACL are open to all", Remedy: "Create the ACLs, then remove allow.everyone.if.no.acl.found."}}
	case acl.NewRules(b.Config.String("super.users"), false).IsSuper(auth.Anonymous):
		return []Finding{{Status: Fail, Detail: "anonymous clients are super users", Remedy: "Authenticate the nodes, then remove User:ANONYMOUS from super.users."}}
	}
	return []Finding{found("what no ACL allows is denied")}
}
