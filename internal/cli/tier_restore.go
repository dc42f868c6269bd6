package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/tiered"
)

// A RestoredTopic is a topic that was made anew with what an object store has of it.
type RestoredTopic struct {
	Topic      string    `json:"topic"`
	Partitions int       `json:"partitions"`
	Replicas   int       `json:"replicas" doc:"of each partition"`
	Records    int64     `json:"records" doc:"offsets from the start to the end of all partitions; 0 with --dry-run"`
	Bytes      int64     `json:"bytes" doc:"of all objects"`
	UpTo       time.Time `json:"up_to" doc:"when something was last copied; what was written later is lost"`
}

// recordsCell has a dash in a dry run, which does not count. A restored topic is never empty.
func (t RestoredTopic) recordsCell() string {
	if t.Records == 0 {
		return "-"
	}
	return count(t.Records)
}

var restoredTopics = listing[RestoredTopic]{
	columns: []column[RestoredTopic]{
		{title: "TOPIC", cell: func(t RestoredTopic) string { return t.Topic }},
		{title: "PARTITIONS", right: true, cell: func(t RestoredTopic) string { return count(t.Partitions) }},
		{title: "REPLICAS", right: true, cell: func(t RestoredTopic) string { return count(t.Replicas) }},
		{title: "RECORDS", right: true, cell: RestoredTopic.recordsCell},
		{title: "SIZE", right: true, cell: func(t RestoredTopic) string { return size(t.Bytes) }},
		{title: "UP TO", cell: func(t RestoredTopic) string { return t.UpTo.UTC().Format(time.RFC3339) }},
	},
	name:  func(t RestoredTopic) string { return t.Topic },
	empty: "there is nothing to restore",
}

// A restoration brings the topics of a lost cluster back.
type restoration struct {
	*app
	url      string
	lost     string   // id of the cluster
	topics   []string // none: all
	replicas int16
	settings map[string]string // instead of those that were kept
	brokers  int               // of the cluster
	store    objstore.Store
	client   *kgo.Client
}

func (a *app) tierRestore() *cobra.Command {
	r := restoration{app: a}
	var settings []string
	return a.leaf(leaf{
		use: "restore URL [TOPIC…]", short: "Bring the topics of a lost cluster back, with all that the store has of them.",
		example: "ottla tier restore 's3://logs/cold?region=eu-central-1' --dry-run\nottla tier restore 's3://logs/cold?region=eu-central-1' --lost-cluster 4L6g3nShT-eMCtK--X86sw",
		args:    cobra.MinimumNArgs(1), result: []RestoredTopic{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&r.lost, "lost-cluster", "", "`id` of the cluster that had the store; none of its brokers may run any more")
			f.Int16Var(&r.replicas, "replication-factor", -1, "replicas of each partition (default: default.replication.factor of the broker)")
			f.StringArrayVarP(&settings, "config", "c", nil, "topic setting `key=value` instead of the one that was kept, such as retention.ms=-1; may be repeated")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) (err error) {
			r.url, r.topics = args[0], args[1:]
			if r.settings, err = parseSettings(kmsg.ConfigResourceTypeTopic, "--config ", settings); err != nil {
				return err
			}
			if r.store, err = objstore.Open(r.url); err != nil {
				return usagef("tier restore: %v (%s)", err, storeURLs)
			}
			if r.client, err = a.dial(ctx); err != nil {
				return err
			}
			defer r.client.Close()
			return r.run(ctx)
		},
	})
}

func (r *restoration) run(ctx context.Context) error {
	if mine, err := r.checkOwner(ctx); err != nil || !mine {
		return err
	}
	stored, err := r.choose(ctx)
	if err != nil {
		return err
	}
	var plans []restorePlan
	var errs []error
	for i := range stored {
		p, err := r.plan(ctx, &stored[i])
		if err != nil {
			errs = append(errs, err)
			continue
		}
		plans = append(plans, p)
	}
	if len(plans) == 0 && len(errs) > 0 {
		return errors.Join(errs...)
	}
	if len(plans) > 0 {
		if yes, err := r.confirmPlans(plans); err != nil || !yes && !r.dryRun {
			return errors.Join(append(errs, err)...)
		}
	}
	var rows []RestoredTopic
	for _, p := range plans {
		if !r.dryRun {
			if p.Records, err = r.restore(ctx, &p); err != nil {
				errs = append(errs, err)
				continue
			}
		}
		rows = append(rows, p.RestoredTopic)
	}
	if err := restoredTopics.show(r.app, rows); err != nil {
		return err
	}
	if len(rows) > 0 && !r.dryRun {
		r.note("missing is what was not copied yet when the cluster was lost, and the positions of consumer groups (ottla group seek sets them)")
	}
	return errors.Join(errs...)
}

// confirmPlans says how many replicas the topics get, and reports whether the user agrees.
func (r *restoration) confirmPlans(plans []restorePlan) (bool, error) {
	replicas := plans[0].Replicas
	if better := min(r.brokers, 3); r.replicas < 0 && replicas < better {
		r.note("each partition gets %s, by default.replication.factor, though there are %s: for more, add --replication-factor %d",
			plenty(replicas, "replica"), plenty(r.brokers, "broker"), better)
	}
	return r.confirm(fmt.Sprintf("restore %s from %s, with %s of each partition", plenty(len(plans), "topic"), r.url, plenty(replicas, "replica")))
}

// checkOwner makes the store the cluster's. Whether another one that had it is gone, only the user
// can know. It reports whether the user agrees.
func (r *restoration) checkOwner(ctx context.Context) (mine bool, err error) {
	m, err := kadm.NewClient(r.client).BrokerMetadata(ctx)
	if err != nil {
		return false, admin.Failed("ask for the cluster's id", err, "", "")
	}
	r.brokers = len(m.Brokers)
	owners, err := tiered.Clusters(ctx, r.store)
	if err != nil {
		return false, fmt.Errorf("%s: %w", r.url, err)
	}
	for _, id := range owners {
		if id == m.Cluster {
			continue
		}
		if id != r.lost {
			refusal := fmt.Sprintf("%s belongs to cluster %s. If that is lost, and none of its brokers runs any more, add --lost-cluster %s", r.url, id, id)
			if !r.dryRun {
				return false, usagef("%s", refusal)
			}
			r.note("%s", refusal)
		}
		if r.dryRun {
			continue
		}
		if yes, err := r.confirm(fmt.Sprintf("take %s from cluster %s, which is lost", r.url, id)); err != nil || !yes {
			return false, err
		}
		if err := tiered.Disown(ctx, r.store, id); err != nil {
			return false, fmt.Errorf("%s: %w", r.url, err)
		}
	}
	return true, nil
}

// choose returns the stored topics that are wanted and not there yet. Of several that had the same
// name it takes the one that was written last.
func (r *restoration) choose(ctx context.Context) ([]tiered.StoredTopic, error) {
	stored, err := tiered.StoredTopics(ctx, r.store)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r.url, err)
	}
	there, err := kadm.NewClient(r.client).ListTopics(ctx)
	if err != nil {
		return nil, admin.Failed("list topics", err, "", "")
	}
	newest := map[string]tiered.StoredTopic{}
	for _, t := range stored {
		if t.Segments > 0 && t.Newest.After(newest[t.Topic].Newest) {
			newest[t.Topic] = t
		}
	}
	for _, name := range r.topics {
		if _, found := newest[name]; !found {
			return nil, usagef("%s has no topic %s: ottla tier list shows what is there", r.url, name)
		}
	}
	var chosen []tiered.StoredTopic
	for _, name := range slices.Sorted(maps.Keys(newest)) {
		switch {
		case len(r.topics) > 0 && !slices.Contains(r.topics, name):
		case there.Has(name):
			r.note("topic %s is there already, and left as it is", name)
		default:
			if n := newest[name].Unfinished; n > 0 {
				r.note("topic %s: %s not whole in the store, and left out", name, plentyOf(n, "segment is", "segments are"))
			}
			chosen = append(chosen, newest[name])
		}
	}
	return chosen, nil
}

// A restorePlan says how a stored topic is to be made anew.
type restorePlan struct {
	RestoredTopic
	id      uuid.UUID
	request kmsg.CreateTopicsRequestTopic
}

// plan reads the settings that were kept of a topic, and asks the cluster what it would make.
func (r *restoration) plan(ctx context.Context, stored *tiered.StoredTopic) (restorePlan, error) {
	settings, epoch, err := stored.Restorable(ctx, r.store)
	if err != nil {
		return restorePlan{}, fmt.Errorf("restore topic %s: %w", stored.Topic, err)
	}
	if settings.Config == nil {
		settings.Config = map[string]string{}
	}
	settings.Config["remote.storage.enable"] = "true"
	maps.Copy(settings.Config, r.settings)
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = stored.Topic, int32(settings.Partitions), r.replicas
	for _, key := range slices.Sorted(maps.Keys(settings.Config)) {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = key, kmsg.StringPtr(settings.Config[key])
		t.Configs = append(t.Configs, c)
	}
	protocol.SetRestored(&t, stored.TopicID, epoch)
	would, err := r.create(ctx, t, true)
	row := RestoredTopic{Topic: stored.Topic, Partitions: settings.Partitions, Replicas: int(would.ReplicationFactor), Bytes: stored.Bytes, UpTo: stored.Newest}
	return restorePlan{row, stored.TopicID, t}, err
}

// create has the cluster make a topic, or only check that it could.
func (r *restoration) create(ctx context.Context, t kmsg.CreateTopicsRequestTopic, checkOnly bool) (made kmsg.CreateTopicsResponseTopic, err error) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.ValidateOnly = int32(r.timeout.Milliseconds()), checkOnly
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, r.client)
	if err != nil || len(resp.Topics) != 1 {
		return made, admin.Failed("create topic "+t.Topic, err, "", "")
	}
	made = resp.Topics[0]
	if err := kerr.ErrorForCode(made.ErrorCode); err != nil {
		return made, admin.CreateFailed(t.Topic, err, made.ErrorMessage)
	}
	return made, nil
}

// restore makes a topic with the id that it had. Its leaders do the rest.
func (r *restoration) restore(ctx context.Context, p *restorePlan) (records int64, err error) {
	made, err := r.create(ctx, p.request, false)
	if err != nil {
		return 0, err
	}
	if made.TopicID != p.id {
		_, err := kadm.NewClient(r.client).DeleteTopic(ctx, p.Topic)
		return 0, errors.Join(fmt.Errorf("restore topic %s: the cluster has controllers of Apache Kafka, which give it another id than the one by which it is stored", p.Topic), err)
	}
	records, err = r.await(ctx, p.Topic)
	if err == nil && records == 0 {
		err = fmt.Errorf("restore topic %s: the brokers found nothing of it; is their ottla.remote.url %s, too?", p.Topic, r.url)
	}
	return records, err
}

// await returns how many offsets the partitions of a topic have, once all of them are led.
func (r *restoration) await(ctx context.Context, topic string) (records int64, err error) {
	adm := kadm.NewClient(r.client)
	for began := time.Now(); ; {
		starts, err := adm.ListStartOffsets(ctx, topic)
		ends, err2 := adm.ListEndOffsets(ctx, topic)
		if err = errors.Join(err, err2, starts.Error(), ends.Error()); err == nil {
			ends.Each(func(o kadm.ListedOffset) {
				start, _ := starts.Lookup(topic, o.Partition)
				records += o.Offset - start.Offset
			})
			return records, nil
		}
		if time.Since(began) > time.Minute {
			r.note("%s: still waiting for its leaders, which read the store: %s", topic, strings.ReplaceAll(err.Error(), "\n", "; "))
			began = time.Now()
		}
		if err := sleep.For(ctx, 500*time.Millisecond); err != nil {
			return 0, err
		}
	}
}
