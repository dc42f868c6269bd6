package protocol

import (
	"errors"
	"fmt"
)

// FeatureOttla is the feature that gates ottla's own records and requests between nodes. A node
// that registers with it is one of ottla's. Apache Kafka's nodes do not know it, and may join a
// cluster at any of its levels.
const FeatureOttla = "ottla.version"

// An OttlaVersion is a level of the feature ottla.version. At level 0, nodes use no record or
// request that Apache Kafka's would misread. A cluster that comes from Apache Kafka has that level.
type OttlaVersion int16

// The levels.
const (
	// OttlaVersion3 is the highest level of the previous release. It has all that needs a cluster
	// of ottla's nodes, such as leader recovery, mirrors and tables.
	OttlaVersion3 OttlaVersion = 3
	// OttlaVersion4 adds the records and requests that the safe defaults need.
	OttlaVersion4 OttlaVersion = 4

	OttlaVersionLatest = OttlaVersion4
)

// IsRetired reports whether a level is 1 or 2. Only the metadata of older releases has these. This
// release treats them as [OttlaVersion3], and its controller raises them to that.
func (v OttlaVersion) IsRetired() bool { return 0 < v && v < OttlaVersion3 }

// CheckRollingUpgrade returns an error if this release must not run beside a running node of ottla.
// That node supports the levels up to supported, and the cluster is at the level finalized.
//
// At a retired level, the two would disagree on the rules that guard acknowledged records. For
// example, this release's controller keeps replicas eligible while a leader at level 1 commits
// without them.
func CheckRollingUpgrade(supported, finalized OttlaVersion) error {
	const stopAll = "stop all nodes, and then start them with this release"
	switch {
	case supported < OttlaVersion3:
		return errors.New("it runs a release of ottla before 0.12.0, from which there is no rolling upgrade: " + stopAll +
			", or first upgrade to 0.12.0 and run `ottla cluster upgrade`")
	case supported < OttlaVersionLatest && finalized.IsRetired():
		return fmt.Errorf("it runs ottla 0.12.0 at level %d of %s, and a rolling upgrade needs level %d: "+
			"start this node with 0.12.0 again and run `ottla cluster upgrade`, or %s", finalized, FeatureOttla, OttlaVersion3, stopAll)
	}
	return nil
}

// FeatureIgnoresCase is among the features with which a broker registers if the file system of one
// of its log directories ignores letter case. It is never finalized. Controllers of Apache Kafka
// and of earlier releases store a feature that they do not know, and give it no meaning.
const FeatureIgnoresCase = "ottla.ignores.case"

// NodeFeatures returns what a node of ottla registers with: [Features], and then ottla.version. The
// caller owns the slice.
func NodeFeatures() []Feature {
	return append(Features(), Feature{Name: FeatureOttla, Max: int16(OttlaVersionLatest), Default: int16(OttlaVersionLatest)})
}
