// Package admin asks a cluster how it is, as a client by Kafka's protocol, and has the answers in one
// form for all who show them: the command line prints them, and the console serves the same JSON.
// So all three say the same. What both can change, they change by this package, too: see change.go,
// alter.go and seek.go.
//
// Read [New], then the file of what is asked for. Brokers of Apache Kafka answer less: what they do
// not know is left out, or said to be unknown.
package admin

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/protocol"
)

// A Cluster is asked by one goroutine.
type Cluster struct {
	client         *kgo.Client
	admin          *kadm.Client
	patience, wait time.Duration
	unheard        time.Duration
}

// Wait is how long anybody waits for brokers that do not answer, if others do.
const Wait = 3 * time.Second

// New returns a cluster that is asked through a client, which stays the caller's. patience is how
// long an answer may take; where only some brokers have to answer, it is 3 s at most.
func New(client *kgo.Client, patience time.Duration) *Cluster {
	c := &Cluster{client: client, admin: kadm.NewClient(client), patience: patience, wait: min(patience, Wait)}
	c.admin.SetTimeoutMillis(c.timeoutMs())
	return c
}

// timeoutMs is how long the brokers may work on a change, as requests say it.
func (c *Cluster) timeoutMs() int32 { return int32(min(c.patience.Milliseconds(), math.MaxInt32)) }

// ClientOptions make a client one of ottla's own. Only those are told of ottla's own APIs, and only
// by brokers of ottla. version is that of the program.
func ClientOptions(version string) []kgo.Opt {
	v := kversion.Stable()
	v.SetMaxKeyVersion(protocol.DescribeLagKey, new(protocol.DescribeLagRequest).MaxVersion())
	v.SetMaxKeyVersion(protocol.DescribeHealthKey, new(protocol.DescribeHealthRequest).MaxVersion())
	v.SetMaxKeyVersion(protocol.DescribeBalanceKey, new(protocol.DescribeBalanceRequest).MaxVersion())
	v.SetMaxKeyVersion(protocol.DescribeReplicasKey, new(protocol.DescribeReplicasRequest).MaxVersion())
	v.SetMaxKeyVersion(protocol.DescribeQueuesKey, new(protocol.DescribeQueuesRequest).MaxVersion())
	v.SetMaxKeyVersion(protocol.DescribeNodeKey, new(protocol.DescribeNodeRequest).MaxVersion())
	return []kgo.Opt{kgo.SoftwareNameAndVersion(protocol.OwnSoftware, version), kgo.MaxVersions(v)}
}

// Unheard returns for how long no active controller has answered a broker; 0 if one does. What is
// not known from a partition's leader is as old as that.
func (c *Cluster) Unheard() time.Duration { return c.unheard }

func deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
