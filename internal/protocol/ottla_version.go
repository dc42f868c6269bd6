package protocol

// FeatureOttla is the feature that gates ottla's own records and requests between nodes. A node
// that registers with it is one of ottla's. Apache Kafka's nodes do not know it, and may join a
// cluster at any of its levels.
const FeatureOttla = "ottla.version"

// An OttlaVersion is a level of the feature ottla.version. Level 0 is release 0.9.0 and earlier.
type OttlaVersion int16

// The levels.
const (
	// OttlaVersion1: brokers report their log ends for leader recovery, and there may be mirrors.
	// Brokers that support it also know the fencing and the grace time of tiered storage, whether
	// it is finalized or not.
	OttlaVersion1 OttlaVersion = 1
	// OttlaVersion2: a leader commits nothing while its partition has an ELR or a last known ELR.
	// So the controller can keep those with min.insync.replicas=1 too. Commits of a journal may
	// overlap. There may be tables.
	OttlaVersion2 OttlaVersion = 2
	// OttlaVersion3: followers' fetch sessions have steady partitions. Tables have the settings
	// of [TableSpec.NeedsLevel3], and new ones decode Kafka Connect's JSON in each mode.
	// They can be rebuilt.
	// Controllers apply the groups in an Envelope, and store those of delegation tokens, and the
	// console's sign-outs.
	OttlaVersion3 OttlaVersion = 3
	// OttlaVersion4: the records and requests that the safe defaults need.
	OttlaVersion4 OttlaVersion = 4

	OttlaVersionLatest = OttlaVersion4
	// OttlaVersionProtected is the lowest level with all protections of acknowledged records.
	OttlaVersionProtected = OttlaVersion2
)

// NodeFeatures returns what a node of ottla registers with: [Features], and then ottla.version. The
// caller owns the slice.
func NodeFeatures() []Feature {
	return append(Features(), Feature{Name: FeatureOttla, Max: int16(OttlaVersionLatest), Default: int16(OttlaVersionLatest)})
}
