package group

import (
	"strings"
	"time"

	"ottla/internal/config"
)

// settings are the configuration of a machine. They never change; [Machine.Configure] replaces
// them.
type settings struct {
	InitialRebalanceDelay time.Duration // group.initial.rebalance.delay.ms
	MinSessionTimeout     time.Duration // group.min.session.timeout.ms
	MaxSessionTimeout     time.Duration // group.max.session.timeout.ms
	MaxSize               int           // group.max.size, members

	OffsetMetadataMaxBytes        int           // offset.metadata.max.bytes
	OffsetsRetention              time.Duration // offsets.retention.minutes
	OffsetsRetentionCheckInterval time.Duration // offsets.retention.check.interval.ms
	KeepsUnreadOffsets            bool          // offsets.retention.minutes is not set

	ShareMaxSize int // group.share.max.size, members

	ConsumerMaxSize      int             // group.consumer.max.size, members
	ConsumerAssignors    []string        // group.consumer.assignors, the default first
	MigrationPolicy      MigrationPolicy // group.consumer.migration.policy
	RegexRefreshInterval time.Duration   // group.consumer.regex.refresh.interval.ms
	RegexMaxSteps        int             // ottla.regex.max.steps
	// MaxRecordBytes bounds what a request of a member puts into one record. It is
	// message.max.bytes less the header of a batch. A classic group that is larger gets
	// UNKNOWN_SERVER_ERROR, as with Apache. The log takes larger records, so what grows elsewhere
	// is written all the same: for example what a regular expression matches.
	MaxRecordBytes int

	StreamsMaxSize int // group.streams.max.size, members

	config   *config.Config // for what a group sets for itself
	defaults *config.Group  // of a group that sets nothing
}

// A MigrationPolicy says in which direction a group may change its type while it has members.
type MigrationPolicy struct{ Upgrade, Downgrade bool }

func migrationPolicy(name string) MigrationPolicy {
	switch strings.ToUpper(name) {
	case "UPGRADE":
		return MigrationPolicy{Upgrade: true}
	case "DOWNGRADE":
		return MigrationPolicy{Downgrade: true}
	case "BIDIRECTIONAL":
		return MigrationPolicy{Upgrade: true, Downgrade: true}
	}
	return MigrationPolicy{}
}

// newSettings reads the settings from a broker's configuration.
func newSettings(c *config.Config) *settings {
	return &settings{
		InitialRebalanceDelay: c.Duration("group.initial.rebalance.delay.ms"),
		MinSessionTimeout:     c.Duration("group.min.session.timeout.ms"),
		MaxSessionTimeout:     c.Duration("group.max.session.timeout.ms"),
		MaxSize:               c.Int("group.max.size"),

		OffsetMetadataMaxBytes:        c.Int("offset.metadata.max.bytes"),
		OffsetsRetention:              c.Duration("offsets.retention.minutes"),
		OffsetsRetentionCheckInterval: c.Duration("offsets.retention.check.interval.ms"),
		KeepsUnreadOffsets:            !c.IsSet("offsets.retention.minutes"),

		ShareMaxSize: c.Int("group.share.max.size"),

		ConsumerMaxSize:      c.Int("group.consumer.max.size"),
		ConsumerAssignors:    c.List("group.consumer.assignors"),
		MigrationPolicy:      migrationPolicy(c.String("group.consumer.migration.policy")),
		RegexRefreshInterval: c.Duration("group.consumer.regex.refresh.interval.ms"),
		RegexMaxSteps:        c.Int("ottla.regex.max.steps"),
		MaxRecordBytes:       c.Int("message.max.bytes") - 1024,

		StreamsMaxSize: c.Int("group.streams.max.size"),

		config: c, defaults: c.Group(nil),
	}
}

// group returns the configuration of a group with some settings of its own.
func (s *settings) group(overrides map[string]string) *config.Group {
	if overrides == nil {
		return s.defaults
	}
	return s.config.Group(overrides)
}
