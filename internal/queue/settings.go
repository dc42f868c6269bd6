package queue

import (
	"time"

	"ottla/internal/config"
	"ottla/internal/queue/state"
)

// Settings are those of a share group.
type Settings struct {
	state.Limits
	ReadCommitted bool // share.isolation.level
	// Reset is how far in the past a new group begins (share.auto.offset.reset): 0 for the end of
	// the log, config.Earliest for its start.
	Reset           time.Duration
	ResetIsSet      bool   // the group has that key
	DeadLetterTopic string // errors.deadletterqueue.topic.name
	CopyRecords     bool   // errors.deadletterqueue.copy.record.enable
	CopyHeaders     bool   // ottla.deadletterqueue.copy.headers.enable
	// BuiltIn says that a built-in dead-letter topic gets the jobs of which DeadLetterTopic gets
	// less than the whole (ottla.deadletterqueue.builtin.enable).
	BuiltIn bool
}

// deadLettersSince is the share.version that brought dead-letter topics (KIP-1191).
const deadLettersSince = 2

// SettingsOf returns the settings of a group from its own keys, the broker's configuration and the
// cluster's share.version. Own values are kept within the bounds that the broker has now.
// mayUseBuiltIn says that all nodes protect a built-in dead-letter topic by the ACLs of its source.
func SettingsOf(c *config.Config, own map[string]string, shareVersion int16, mayUseBuiltIn bool) Settings {
	g := c.Group(own)
	bounded := func(key, least, most string) int {
		if _, set := own[key]; !set {
			return g.Int(key)
		}
		return min(max(g.Int(key), c.Int(least)), c.Int(most))
	}
	topic := g.String("errors.deadletterqueue.topic.name")
	builtIn := mayUseBuiltIn && g.Bool("ottla.deadletterqueue.builtin.enable")
	_, resetIsSet := own["share.auto.offset.reset"]
	return Settings{
		Limits: state.Limits{
			Lock:        time.Duration(bounded("share.record.lock.duration.ms", "group.share.min.record.lock.duration.ms", "group.share.max.record.lock.duration.ms")) * time.Millisecond,
			Deliveries:  int16(bounded("share.delivery.count.limit", "group.share.min.delivery.count.limit", "group.share.max.delivery.count.limit")),
			InFlight:    int64(bounded("share.partition.max.record.locks", "group.share.min.partition.max.record.locks", "group.share.max.partition.max.record.locks")),
			Delayed:     int64(c.Int("ottla.share.partition.max.delayed.records")),
			Renewals:    g.Bool("share.renew.acknowledge.enable"),
			DeadLetters: (topic != "" || builtIn) && shareVersion >= deadLettersSince,
			Backoff:     state.Backoff{Initial: g.Duration("ottla.share.retry.backoff.ms"), Max: g.Duration("ottla.share.retry.backoff.max.ms")},
		},
		ReadCommitted:   g.String("share.isolation.level") == "read_committed",
		Reset:           g.ShareOffsetReset(),
		ResetIsSet:      resetIsSet,
		DeadLetterTopic: topic,
		BuiltIn:         builtIn,
		CopyRecords:     g.Bool("errors.deadletterqueue.copy.record.enable"),
		CopyHeaders:     g.Bool("ottla.deadletterqueue.copy.headers.enable"),
	}
}

// keptSettings saves computing the settings of a group for each request.
type keptSettings struct {
	Settings
	from *func(group string) Settings
}

// refresh brings the settings up to date, and reports whether they have changed.
func (k *keptSettings) refresh(s *Set, group string) bool {
	from, before := s.settings.Load(), k.Settings
	if from == k.from {
		return false
	}
	k.Settings, k.from = (*from)(group), from
	return k.Settings != before
}
