package protocol

import "slices"

// The features whose level a cluster finalizes (KIP-584).
const (
	FeatureMetadataVersion = "metadata.version"
	FeatureKRaftVersion    = "kraft.version"
	FeatureTransaction     = "transaction.version"
	FeatureGroup           = "group.version"
	FeatureELR             = "eligible.leader.replicas.version"
	FeatureShare           = "share.version"
	FeatureStreams         = "streams.version"
)

// A Feature is a feature that ottla supports, with its levels.
type Feature struct {
	Name string
	// Min and Max are the levels that a node offers when it registers. A cluster whose finalized
	// level lies outside refuses the node (UNSUPPORTED_VERSION).
	Min, Max int16
	// Default is the level with which ottla formats a new cluster. It is Apache 4.4.0's latest
	// production level, which StorageTool format also uses.
	Default int16
}

// features has all supported features, ordered by name. The levels are those that Apache Kafka
// 4.4.0's Feature and MetadataVersion print.
var features = []Feature{
	{FeatureELR, 0, 1, 1},
	{FeatureGroup, 0, 1, 1},
	{FeatureKRaftVersion, 0, 1, 1},
	{FeatureMetadataVersion, int16(MetadataVersionMin), int16(MetadataVersionLatest), int16(MetadataVersionLatest)},
	{FeatureShare, 0, 2, 2},
	{FeatureStreams, 0, 1, 1},
	{FeatureTransaction, 0, 2, 2},
}

// Features returns the supported features, ordered by name. The caller owns the slice.
func Features() []Feature { return slices.Clone(features) }

// A MetadataVersion is a level of the feature metadata.version. It determines the versions of
// metadata records.
type MetadataVersion int16

// The levels that matter to the code.
const (
	MetadataVersionMin    MetadataVersion = 7  // 3.3-IV3, the first with KRaft in production
	MetadataVersionLatest MetadataVersion = 33 // 4.4-IV2

	// FollowerEpochSince: a follower's fetch names its broker epoch (3.5-IV1, KIP-903).
	FollowerEpochSince MetadataVersion = 10
	// NoEpochBumpOnShrinkSince: an ISR shrink leaves the leader epoch alone (3.6-IV0).
	NoEpochBumpOnShrinkSince MetadataVersion = 12
	// TransactionsSince: metadata records may be grouped in transactions (3.6-IV1).
	TransactionsSince MetadataVersion = 13
	// ControllerRegistrationSince: controllers register (3.7-IV0).
	ControllerRegistrationSince MetadataVersion = 15
	// DirectoriesSince: replicas are assigned to log directories (3.7-IV2).
	DirectoriesSince MetadataVersion = 17
	// ELRSince: eligible leader replicas may be stored (4.0-IV1).
	ELRSince MetadataVersion = 23
	// CordonedDirsSince: log directories may be cordoned (4.3-IV0).
	CordonedDirsSince MetadataVersion = 30
	// RangesInACLsSince: the host of an ACL may be a range of addresses (4.4-IV1).
	RangesInACLsSince MetadataVersion = 32
	// ControllerUnregistrationSince: controllers may be unregistered (4.4-IV2).
	ControllerUnregistrationSince MetadataVersion = 33
)

// metadataVersionNames has the names of the levels from MetadataVersionMin on.
var metadataVersionNames = [...]string{
	"3.3-IV3", "3.4-IV0", "3.5-IV0", "3.5-IV1", "3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2",
	"3.7-IV0", "3.7-IV1", "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0", "3.9-IV0",
	"4.0-IV0", "4.0-IV1", "4.0-IV2", "4.0-IV3", "4.1-IV0", "4.1-IV1", "4.2-IV0", "4.2-IV1",
	"4.3-IV0", "4.4-IV0", "4.4-IV1", "4.4-IV2",
}

// Supported reports whether an ottla node can join a cluster with this level.
func (v MetadataVersion) Supported() bool {
	return MetadataVersionMin <= v && v <= MetadataVersionLatest
}

// String returns Kafka's name of the level, such as 4.4-IV2. It is empty if the
// level is not supported.
func (v MetadataVersion) String() string {
	if !v.Supported() {
		return ""
	}
	return metadataVersionNames[v-MetadataVersionMin]
}

// ParseMetadataVersion reads a name such as 4.4-IV2. A release such as 4.4 means its newest level.
func ParseMetadataVersion(name string) (MetadataVersion, bool) {
	for v := MetadataVersionLatest; v >= MetadataVersionMin; v-- {
		full := v.String()
		if name == full || len(name) == len("4.4") && name == full[:len(name)] {
			return v, true
		}
	}
	return 0, false
}
