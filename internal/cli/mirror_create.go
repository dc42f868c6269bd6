package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/mirrors"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/clientconfig"
	"ottla/internal/protocol"
)

// sourceFlags say how the brokers connect to a mirror's source.
type sourceFlags struct {
	address, file string
	set           *pflag.FlagSet
}

// sourceOf returns the address and the client properties that the flags give. The properties are
// not nil, and have secrets. fallback is the address if neither a flag nor the file has one.
func (a *app) sourceOf(s sourceFlags, fallback string) (address string, properties []protocol.Setting, err error) {
	sources := clientconfig.Sources{Env: a.Env, Explicit: true, Bootstrap: ifGiven(s.set, "source", &s.address), File: ifGiven(s.set, "source-config", &s.file)}
	if sources.File != nil && s.file == "" { // such as a variable that is not set
		return "", nil, usagef("--source-config is empty: name a file of client properties")
	}
	c, err := clientconfig.Load(sources)
	if err != nil {
		return "", nil, usagef("--source-config: %s", strings.TrimPrefix(err.Error(), "--command-config: "))
	}
	for _, warning := range c.Warnings() {
		a.note("source: %s", warning)
	}
	if address = fallback; sources.Bootstrap != nil || c.Has("bootstrap.servers") {
		seeds, err := c.Seeds()
		if err != nil {
			return "", nil, usagef("the source's address: %s", strings.TrimPrefix(err.Error(), "--bootstrap-server: "))
		}
		address = strings.Join(seeds, ",")
	}
	if address == "" {
		return "", nil, usagef("the source has no address; add --source host:port")
	}
	portable, err := c.Portable()
	if err != nil {
		return "", nil, usagef("--source-config: %w", err)
	}
	return address, mirrors.SortedSettings(portable), nil
}

// specFlags are the flags of `mirror create` and `mirror update`.
type specFlags struct {
	sourceFlags
	topics, exclude, throttle string
	follow, settings, drop    []string
	replicas                  int16
	fetchers                  int32
	syncInterval              time.Duration
}

func (s *specFlags) define(f *pflag.FlagSet) {
	s.set = f
	f.StringVar(&s.address, "source", "", "brokers of the source, `host:port,…` (default: bootstrap.servers of --source-config)")
	f.StringVar(&s.file, "source-config", "", "client properties `file` for the source; the cluster stores them, and never shows them")
	f.StringVar(&s.topics, "topics", "", "regular `expression` for the whole names of the topics to copy, such as 'orders|logs\\..*'")
	f.StringVar(&s.exclude, "exclude", "", "regular `expression` for the whole names of topics to leave out")
	f.StringSliceVar(&s.follow, "follow", nil, "`what` follows the source besides records: any of settings, offsets, acls and schemas, or none (a new mirror: settings,offsets, and schemas if the source has a registry)")
	f.StringArrayVarP(&s.settings, "config", "c", nil, "topic setting `key=value` that overrides the source's in all mirrored topics; may be repeated")
	f.Int16Var(&s.replicas, "replication-factor", 0, "replicas of each partition of a new topic (0: default.replication.factor if that is set, else as at the source, at least as any new topic)")
	f.StringVar(&s.throttle, "throttle", "", "limit of the copying, in `bytes` per second for all brokers together, such as 50M (0: none)")
	f.Int32Var(&s.fetchers, "fetchers", 0, "most connections from a log directory to one broker of the source (0: by the round trip)")
	f.DurationVar(&s.syncInterval, "sync-interval", 0, fmt.Sprintf("how often topics, settings, ACLs and offsets follow (0: %s)", protocol.DefaultMirrorSyncMs*time.Millisecond))
}

// applyTo sets what the given flags say, except for the source.
func (s *specFlags) applyTo(spec *protocol.MirrorSpec) error {
	for _, flag := range []struct {
		name  string
		apply func() error
	}{
		{"topics", func() error { spec.Topics = s.topics; return checkTopicPattern("--topics", s.topics) }},
		{"exclude", func() error { spec.Exclude = s.exclude; return checkTopicPattern("--exclude", s.exclude) }},
		{"follow", func() error { return setFollowed(spec, s.follow) }},
		{"replication-factor", func() error { spec.ReplicationFactor = s.replicas; return nil }},
		{"throttle", func() (err error) { spec.Rate, err = parseThrottle(s.throttle); return err }},
		{"fetchers", func() error { spec.Fetchers = s.fetchers; return nil }},
		{"sync-interval", func() error { spec.SyncMs = s.syncInterval.Milliseconds(); return nil }},
	} {
		if s.set.Changed(flag.name) {
			if err := flag.apply(); err != nil {
				return err
			}
		}
	}
	settings, err := parseSettings(kmsg.ConfigResourceTypeTopic, "--config ", s.settings)
	if err != nil {
		return err
	}
	all := mirrors.SettingsMap(spec.TopicConfig)
	for _, key := range s.drop {
		if _, ok := all[key]; !ok {
			return usagef("--delete-config %s: mirror %s does not set it", key, spec.Name)
		}
		delete(all, key)
	}
	maps.Copy(all, settings)
	spec.TopicConfig = mirrors.SortedSettings(all)
	return nil
}

func checkTopicPattern(flag, pattern string) error {
	if err := mirrors.CheckPattern(pattern); err != nil {
		return usagef("%s %s: %s", flag, pattern, err)
	}
	return nil
}

func setFollowed(spec *protocol.MirrorSpec, names []string) error {
	if len(names) == 0 {
		return usagef("--follow is empty: write none, or any of %s", strings.Join(mirrors.Followable, ","))
	}
	if slices.Equal(names, []string{"none"}) {
		names = nil
	}
	for _, name := range names {
		if err := oneOf("--follow", name, mirrors.Followable); err != nil {
			return err
		}
	}
	mirrors.SetFollowed(spec, names)
	return nil
}

func (a *app) mirrorCreate() *cobra.Command {
	var s specFlags
	return a.leaf(leaf{
		use: "create NAME", short: "Create a mirror: copy the topics of a source cluster into read-only topics here, with the same offsets.",
		example: "ottla mirror create old --source old-1:9092 --topics '.*'\n" +
			"ottla mirror create cloud --source-config cloud.properties --topics 'orders|logs\\..*' --throttle 50M\n" +
			"ottla mirror create east --source east-1:9092 --topics '.*' --exclude 'tmp-.*' --follow settings,offsets,acls,schemas",
		args: cobra.ExactArgs(1), result: MirrorDescribed{},
		flags: func(f *pflag.FlagSet) {
			s.define(f)
			f.BoolVar(&a.dryRun, "dry-run", false, "have a broker connect to the source and check the flags, and change nothing")
		},
		run: func(ctx context.Context, args []string) (err error) {
			spec := protocol.MirrorSpec{Name: args[0], Settings: true, Offsets: true}
			if s.topics == "" {
				return usagef("mirror create: specify the topics, as in: --topics '.*'")
			}
			if err := s.applyTo(&spec); err != nil {
				return err
			}
			if spec.Source, spec.SourceConfig, err = a.sourceOf(s.sourceFlags, ""); err != nil {
				return err
			}
			return a.withMirrors(func(ctx context.Context, c *mirrors.Client, _ []string) error {
				create := c.CreateWithSchemas
				if s.set.Changed("follow") {
					create = c.Create
				}
				if err := create(ctx, spec, a.dryRun); err != nil {
					return err
				}
				return a.showSpecified(ctx, c, "created", spec)
			})(ctx, args)
		},
	})
}

func (a *app) mirrorUpdate() *cobra.Command {
	var s specFlags
	return a.leaf(leaf{
		use: "update NAME", short: "Change a mirror's topics, limits or credentials; what no flag names stays as it is.",
		example: "ottla mirror update old --throttle 0\nottla mirror update cloud --source-config rotated.properties\nottla mirror update old --topics 'orders|payments'",
		args:    cobra.ExactArgs(1), complete: a.completeMirrors, result: MirrorDescribed{},
		flags: func(f *pflag.FlagSet) {
			s.define(f)
			f.StringArrayVar(&s.drop, "delete-config", nil, "`key` of an earlier --config to remove; may be repeated")
			f.BoolVar(&a.dryRun, "dry-run", false, "have a broker check the flags, and change nothing")
		},
		run: a.withMirrors(func(ctx context.Context, c *mirrors.Client, args []string) error {
			m, err := c.Describe(ctx, args[0])
			if err != nil {
				return err
			}
			spec := m.Spec
			if err := s.applyTo(&spec); err != nil {
				return err
			}
			if spec.Source, spec.SourceConfig, err = a.sourceOf(s.sourceFlags, spec.Source); err != nil {
				return err
			}
			if !s.set.Changed("source-config") {
				spec.SourceConfig = nil // the mirror keeps its own
			}
			if err := c.Update(ctx, spec, a.dryRun); err != nil {
				return err
			}
			return a.showSpecified(ctx, c, "updated", spec)
		}),
	})
}

// showSpecified prints a mirror that was created or updated, once it has the source's topics.
func (a *app) showSpecified(ctx context.Context, c *mirrors.Client, done string, spec protocol.MirrorSpec) error {
	if a.dryRun {
		a.note("dry run: mirror %s can be %s; nothing changed", spec.Name, done)
		return nil
	}
	m, err := c.AwaitTopics(ctx, spec.Name)
	if err != nil {
		return fmt.Errorf("mirror %s is %s, but: %w", spec.Name, done, err)
	}
	err = a.showLine(describedMirror(m), m.Name, fmt.Sprintf("%s mirror %s: %s, %s from %s", done, m.Name,
		humanize.Plural(m.TopicCount, "topic"), humanize.Plural(m.PartitionCount, "partition"), m.Source))
	for _, problem := range slices.Concat(m.Problems, m.Blocked()) {
		a.note("warning: %s", problem)
	}
	for _, note := range m.Notes {
		a.note("%s", note)
	}
	if m.TopicCount == 0 && len(m.Problems) == 0 {
		a.note("warning: the source shows no topic whose whole name matches the regular expression %s; check it, and the rights of the source's user", quote.Words(spec.Topics))
	}
	return err
}
