// Package admin has the operations of the command line and the console on a cluster. It is a client
// of Kafka's protocol, so it also works with Apache Kafka; what those brokers do not report is left
// out, or marked as unknown. Its result types are the JSON that both front ends print.
//
// Read [New], then the file of the operation. Queries and single changes are methods of [Cluster].
// A job that decides over data, or takes several steps, is a set of functions with a file of its
// own, such as drain.go. New jobs follow the same rules:
//
//   - A change that can lose data or interrupt clients, or that more than one front end makes, is
//     a [Plan]. It comes from a method of [Planner], or of a client in a package below.
//   - Any other job that needs a confirmation is two calls. The first, such as [PlanUpgrade],
//     changes nothing. The second, such as [Upgrade], applies the plan.
//   - A job takes a context and plain options, and reports progress through a callback. It prints
//     nothing, parses no flags and chooses no exit code.
//   - An error names the operation, the cause and a remedy: see [Failed]. It wraps Kafka's error,
//     if there is one. A refusal that callers treat specially has a type, such as [DrainError].
//
// Packages below this one hold jobs with heavier imports:
// declare, restore, loadtest and debugbundle.
package admin

import (
	"cmp"
	"math"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/protocol"
	"ottla/internal/protocol/handshake"
)

// A Cluster is a client of one cluster, with the timeouts of its requests. It is for one goroutine.
type Cluster struct {
	client         *kgo.Client
	admin          *kadm.Client
	timeout, wait  time.Duration
	unheard        time.Duration
	deniedDescribe *bool // see IsDeniedDescribe; nil while it is not known
	useErr         error // see WhyUseIsUnknown
}

// Wait is how long anybody waits for brokers that do not answer, if others do.
const Wait = 3 * time.Second

// New returns a cluster that is asked through a client, which stays the caller's. timeout is how
// long an answer may take; where only some brokers have to answer, it is 3 s at most.
func New(client *kgo.Client, timeout time.Duration) *Cluster {
	c := &Cluster{client: client, admin: kadm.NewClient(client), timeout: timeout, wait: min(timeout, Wait)}
	c.admin.SetTimeoutMillis(c.timeoutMs())
	return c
}

// timeoutMs is how long the brokers may work on a change, as requests say it.
func (c *Cluster) timeoutMs() int32 { return int32(min(c.timeout.Milliseconds(), math.MaxInt32)) }

// ClientOptions make a client one of ottla's own. Only those are told of ottla's private APIs, and
// they send them only to brokers of ottla. Another dialer must be set by [handshake.Dialer] to keep
// that. version is that of the program.
func ClientOptions(version string) []kgo.Opt {
	v := kversion.Stable()
	for _, api := range handshake.PrivateAPIs() {
		v.SetMaxKeyVersion(api.ApiKey, api.MaxVersion)
	}
	dialer := &net.Dialer{Timeout: 10 * time.Second} // as franz-go's own
	return []kgo.Opt{kgo.SoftwareNameAndVersion(protocol.OwnSoftware, version), kgo.MaxVersions(v), handshake.Dialer(dialer.DialContext)}
}

// Unheard returns for how long no active controller has answered a broker; 0 if one does. What is
// not known from a partition's leader is as old as that.
func (c *Cluster) Unheard() time.Duration { return c.unheard }

func deref(s *string) string { return *cmp.Or(s, new(string)) }
