// Package restore recreates the topics of a lost cluster from tiered storage, and the rest of it
// from a backup. It is apart from package admin because it reads the object store, and so imports
// the storage engine.
//
// A restore has three steps, and the user should confirm the last two: list the [Restorer.Owners]
// of the store; [Restorer.TakeOver] from each; [Restorer.Plan], then [Restorer.Apply]. With a
// backup, the last step is [Restorer.PlanCluster], then [ClusterPlan.Apply].
package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/tiered"
)

// A Restorer restores topics from one object store into one cluster. The caller owns the client and
// the store. The cluster's ottla.remote.url must name the same store.
type Restorer struct {
	Client  *kgo.Client
	Timeout time.Duration  // for the controller to create a topic
	Store   objstore.Store // nil to restore a backup without records
	URL     string         // of Store, for messages

	Topics   []string          // to restore; empty is all
	Replicas int16             // of each partition; -1: see [TopicPlan].StoredReplicas
	Settings map[string]string // override the stored topic settings

	// Waiting is called once a minute while the leaders of a new topic read the store, with the
	// last error of the query for its offsets. It runs on the caller's goroutine, and may be nil.
	Waiting func(topic string, err error)
}

// A Topic is a topic that is recreated from its remote segments.
type Topic struct {
	Topic      string    `json:"topic"`
	Partitions int       `json:"partitions"`
	Replicas   int       `json:"replicas" doc:"of each partition"`
	Records    int64     `json:"records" doc:"offsets from the start to the end of all partitions; 0 with --dry-run"`
	Bytes      int64     `json:"bytes" doc:"of all objects"`
	UpTo       time.Time `json:"up_to" doc:"time of the last upload; records written later are lost"`
}

// Owners returns the ids of other clusters that use the store, and how many brokers this cluster
// has. Only the user can know whether those clusters are lost.
func (r *Restorer) Owners(ctx context.Context) (others []string, brokers int, err error) {
	m, err := kadm.NewClient(r.Client).BrokerMetadata(ctx)
	if err != nil {
		return nil, 0, admin.Failed("fetch the cluster id", err, "", "")
	}
	if r.Store == nil {
		return nil, len(m.Brokers), nil
	}
	owners, err := tiered.Clusters(ctx, r.Store)
	if err != nil {
		return nil, 0, fmt.Errorf("%s: %w", r.URL, err)
	}
	return slices.DeleteFunc(owners, func(id string) bool { return id == m.Cluster }), len(m.Brokers), nil
}

// TakeOver removes a lost cluster's claim on the store. None of that cluster's brokers may run
// again: they would delete the segments that this cluster stores.
func (r *Restorer) TakeOver(ctx context.Context, lostCluster string) error {
	if err := tiered.Disown(ctx, r.Store, lostCluster); err != nil {
		return fmt.Errorf("%s: %w", r.URL, err)
	}
	return nil
}

// A Plan says which topics can be restored. Its lists are sorted by topic.
type Plan struct {
	Topics  []TopicPlan
	Omitted []Omission
	Refused error // joins the errors of topics that cannot be restored; the others can
}

// A TopicPlan says how a stored topic is to be recreated.
type TopicPlan struct {
	Result Topic // without Records
	// StoredReplicas is the replication factor that the topic had; 0 if the store does not say.
	// Unless [Restorer].Replicas is set, the topic gets as many replicas, but at most one for each
	// broker. See also [admin.InheritedFactor]. For 0 it gets default.replication.factor.
	StoredReplicas int
	// Replaces says that the cluster has another topic of this name, which has never had a record.
	Replaces bool

	id      uuid.UUID // zero for a topic that is created without records
	request kmsg.CreateTopicsRequestTopic
}

// An Omission is stored data that is not restored.
type Omission struct {
	Topic      string
	Exists     bool // the cluster has this topic, or a mirror's copy of it
	Unfinished int  // otherwise, the number of segments that are incomplete in the store
}

// A NotStoredError reports a requested topic of which the store has no complete segment.
type NotStoredError struct{ URL, Topic string }

func (e *NotStoredError) Error() string { return fmt.Sprintf("%s has no topic %s", e.URL, e.Topic) }

// Plan lists the store, and has the cluster validate the creation of each topic. It changes
// nothing. It returns a [*NotStoredError] if the store lacks one of r.Topics.
func (r *Restorer) Plan(ctx context.Context) (Plan, error) {
	stored, cluster, err := r.list(ctx)
	if err != nil {
		return Plan{}, err
	}
	chosen, omitted, err := r.choose(stored, cluster)
	if err != nil {
		return Plan{}, err
	}
	plan := Plan{Omitted: omitted}
	var errs []error
	for i := range chosen {
		p, err := r.planStored(ctx, &chosen[i], tiered.TopicSettings{}, cluster)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		plan.Topics = append(plan.Topics, p)
	}
	plan.Refused = errors.Join(errs...)
	return plan, nil
}

// list returns the topics of the store, if there is one, and those of the cluster.
func (r *Restorer) list(ctx context.Context) (stored []tiered.StoredTopic, cluster *namesakes, err error) {
	if r.Store != nil {
		if stored, err = tiered.StoredTopics(ctx, r.Store); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", r.URL, err)
		}
	}
	cluster, err = r.listNamesakes(ctx, stored)
	return stored, cluster, err
}

// Apply creates the topics of a plan, and waits until their leaders have read the store, or ctx
// ends. It returns the topics that are restored, and the joined errors of the others in
// plan.Topics. Call it only when the store has no other owner.
func (r *Restorer) Apply(ctx context.Context, plan Plan) (restored []Topic, err error) {
	var errs []error
	for _, p := range plan.Topics {
		if p.Result.Records, err = r.restore(ctx, &p); err != nil {
			errs = append(errs, err)
			continue
		}
		restored = append(restored, p.Result)
	}
	return restored, errors.Join(errs...)
}

// choose returns the stored topics that are requested, and that the cluster lacks. Of several that
// had the same name, it takes the one that was written last.
func (r *Restorer) choose(stored []tiered.StoredTopic, cluster *namesakes) (chosen []tiered.StoredTopic, omitted []Omission, err error) {
	newest := map[string]tiered.StoredTopic{}
	for _, t := range stored {
		if t.Segments > 0 && t.Newest.After(newest[t.Topic].Newest) {
			newest[t.Topic] = t
		}
	}
	for _, name := range r.Topics {
		if _, found := newest[name]; !found {
			return nil, nil, &NotStoredError{r.URL, name}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(newest)) {
		switch {
		case len(r.Topics) > 0 && !slices.Contains(r.Topics, name):
		case cluster.has(name, newest[name].TopicID.String()):
			omitted = append(omitted, Omission{Topic: name, Exists: true})
		default:
			if n := newest[name].Unfinished; n > 0 {
				omitted = append(omitted, Omission{Topic: name, Unfinished: n})
			}
			chosen = append(chosen, newest[name])
		}
	}
	return chosen, omitted, nil
}

// planStored reads the stored settings of a topic, and has the cluster validate its creation. saved
// is what a backup says of the topic, if anything. It fills in what the store lacks: the store
// follows each change, and a backup may be days old.
func (r *Restorer) planStored(ctx context.Context, stored *tiered.StoredTopic, saved tiered.TopicSettings, cluster *namesakes) (TopicPlan, error) {
	settings, epoch, err := stored.Restorable(ctx, r.Store)
	if err != nil {
		return TopicPlan{}, fmt.Errorf("restore topic %s: %w", stored.Topic, err)
	}
	settings.Partitions, settings.Replicas = max(settings.Partitions, saved.Partitions), cmp.Or(settings.Replicas, saved.Replicas)
	if settings.Config == nil {
		settings.Config = map[string]string{}
		maps.Copy(settings.Config, saved.Config)
	}
	settings.Config["remote.storage.enable"] = "true"
	p := r.newTopicPlan(stored.Topic, settings, cluster.brokers)
	p.id, p.Result.Bytes, p.Result.UpTo = stored.TopicID, stored.Bytes, stored.Newest
	protocol.SetRestored(&p.request, stored.TopicID, epoch)
	return r.validate(ctx, p, cluster)
}

// newTopicPlan returns the plan of a topic without records, with the overrides of r.
func (r *Restorer) newTopicPlan(name string, settings tiered.TopicSettings, brokers int) TopicPlan {
	configs := map[string]string{}
	maps.Copy(configs, settings.Config)
	maps.Copy(configs, r.Settings)
	replicas := r.Replicas
	if replicas == -1 && settings.Replicas > 0 {
		replicas = int16(min(settings.Replicas, brokers))
	}
	return TopicPlan{
		Result: Topic{Topic: name, Partitions: settings.Partitions}, StoredReplicas: settings.Replicas,
		request: admin.CreateRequest([]string{name}, int32(settings.Partitions), replicas, configs).Topics[0],
	}
}

// validate has the cluster check the creation of a topic, and adds its replication factor to p. It
// returns a [*LeftOutError] if another topic has the name, and cannot be replaced.
func (r *Restorer) validate(ctx context.Context, p TopicPlan, cluster *namesakes) (TopicPlan, error) {
	existing, err := cluster.toReplace(ctx, p.Result.Topic)
	if err != nil {
		return p, err
	}
	inherits := r.Replicas == -1 && p.StoredReplicas > 0
	if p.Replaces = existing != nil; p.Replaces {
		// The cluster would only say that the name is taken. But a client has most likely created
		// the namesake with the default factor, so that stands in for the cluster's answer.
		byDefault := admin.FewestReplicas(*existing)
		if inherits && int(p.request.ReplicationFactor) < min(byDefault, metadata.SafeReplicas) {
			p.request.ReplicationFactor = -1
		}
		if p.Result.Replicas = int(p.request.ReplicationFactor); p.Result.Replicas < 0 {
			p.Result.Replicas = byDefault
		}
		return p, nil
	}
	if inherits {
		p.request.ReplicationFactor, _ = admin.InheritedFactor(ctx, r.Client, p.request)
	}
	would, err := r.create(ctx, p.request, true)
	p.Result.Replicas = int(would.ReplicationFactor)
	return p, err
}

// create has the cluster make a topic, or only check that it could.
func (r *Restorer) create(ctx context.Context, t kmsg.CreateTopicsRequestTopic, checkOnly bool) (made kmsg.CreateTopicsResponseTopic, err error) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.ValidateOnly = int32(r.Timeout.Milliseconds()), checkOnly
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, r.Client)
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
func (r *Restorer) restore(ctx context.Context, p *TopicPlan) (records int64, err error) {
	var made kmsg.CreateTopicsResponseTopic
	if p.Replaces {
		made, err = r.replace(ctx, p.request)
	} else {
		made, err = r.create(ctx, p.request, false)
	}
	if err != nil || p.id.IsZero() {
		return 0, err
	}
	if made.TopicID != p.id {
		_, err := kadm.NewClient(r.Client).DeleteTopic(ctx, p.Result.Topic)
		return 0, errors.Join(fmt.Errorf("restore topic %s: the cluster's controllers are Apache Kafka's, which cannot create a topic with its stored id", p.Result.Topic), err)
	}
	starts, ends, err := r.await(ctx, p.Result.Topic)
	found := false // a partition continues a stored log, even if all its records were deleted
	ends.Each(func(end kadm.ListedOffset) {
		start, _ := starts.Lookup(end.Topic, end.Partition)
		records, found = records+end.Offset-start.Offset, found || end.Offset > 0
	})
	if err == nil && !found {
		err = fmt.Errorf("restore topic %s: the brokers found no remote segments; check that their ottla.remote.url is %s", p.Result.Topic, r.URL)
	}
	return records, err
}

// await returns the start and end offsets of a topic's partitions, once all of them are led.
func (r *Restorer) await(ctx context.Context, topic string) (starts, ends kadm.ListedOffsets, err error) {
	adm := kadm.NewClient(r.Client)
	for began := time.Now(); ; {
		starts, err := adm.ListStartOffsets(ctx, topic)
		ends, err2 := adm.ListEndOffsets(ctx, topic)
		if err = errors.Join(err, err2, starts.Error(), ends.Error()); err == nil {
			return starts, ends, nil
		}
		if r.Waiting != nil && time.Since(began) > time.Minute {
			r.Waiting(topic, err)
			began = time.Now()
		}
		if err := sleep.For(ctx, 500*time.Millisecond); err != nil {
			return nil, nil, err
		}
	}
}
