package protocol

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
)

// Tagged fields about sick brokers. Apache Kafka skips them.
const (
	symptomsTag = 10_006 // of a BrokerHeartbeat request
	demotionTag = 10_007 // of its response
	diskFullTag = 10_008 // of a follower's Fetch request; its one byte is 1
)

// Symptoms are what a broker's heartbeat reports about its disks and about other brokers.
type Symptoms struct {
	// DiskWaitMs is the longest that a disk of the broker has recently made no progress.
	DiskWaitMs int64
	Dirs       []SickDir
	// Silent are the leaders that do not respond to its fetches.
	Silent []int32
	// Slow are the followers that have been much slower than their peers for seconds.
	Slow []int32
	// IntervalMs is its broker.heartbeat.interval.ms.
	IntervalMs int64
	// KeepsSession says that the broker's configuration sets broker.session.timeout.ms.
	KeepsSession bool
}

// A SickDir is a log directory that is online and takes no writes.
type SickDir struct {
	ID   uuid.UUID
	Path string
	// StalledMs is how long its disk has made no progress; 0 if it is full instead.
	StalledMs int64
	// BlocksMetadata says that the node cannot write its metadata log, so its metadata is stale.
	BlocksMetadata bool
}

// BlocksMetadata reports whether the broker cannot follow the metadata.
func (s *Symptoms) BlocksMetadata() bool {
	return slices.ContainsFunc(s.Dirs, func(d SickDir) bool { return d.BlocksMetadata })
}

// A Demotion says that the controller has taken leaderships from a broker. The zero value is none.
type Demotion struct {
	BrokerID int32
	Cause    string // one of DemotionCauses
	Path     string // of the directory, if a disk is the cause
}

// The causes of a demotion. They are also the values of a metric's label.
const (
	CauseSilent      = "silent"
	CauseSlow        = "slow"
	CauseDiskStalled = "disk_stalled"
	CauseDiskFull    = "disk_full"
)

// DemotionCauses lists all causes.
var DemotionCauses = [...]string{CauseSilent, CauseSlow, CauseDiskStalled, CauseDiskFull}

// SetSymptoms adds symptoms to a heartbeat.
func SetSymptoms(req *kmsg.BrokerHeartbeatRequest, s Symptoms) {
	req.UnknownTags.Set(symptomsTag, appendOwn(nil, &s))
}

// SymptomsOf returns what SetSymptoms has added; none if the field is missing or malformed.
func SymptomsOf(req *kmsg.BrokerHeartbeatRequest) Symptoms {
	return readTag[Symptoms](&req.UnknownTags, symptomsTag)
}

// SetDemotion adds the cluster's demotion, if it has one, to the response to a heartbeat.
func SetDemotion(resp *kmsg.BrokerHeartbeatResponse, d Demotion) {
	if d.Cause != "" {
		resp.UnknownTags.Set(demotionTag, appendOwn(nil, &d))
	}
}

// DemotionOf returns what SetDemotion has added; none if the field is missing or malformed.
func DemotionOf(resp *kmsg.BrokerHeartbeatResponse) Demotion {
	return readTag[Demotion](&resp.UnknownTags, demotionTag)
}

// SetDiskFull has a follower's fetch say that the log directory of its partitions is full.
func SetDiskFull(req *kmsg.FetchRequest) { req.UnknownTags.Set(diskFullTag, []byte{1}) }

// IsDiskFull reports whether SetDiskFull was called.
func IsDiskFull(req *kmsg.FetchRequest) bool { return FindTag(&req.UnknownTags, diskFullTag) != nil }
