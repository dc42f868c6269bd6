package runner

import (
	"slices"
	"sync"

	"ottla/internal/capacity"
	"ottla/internal/metadata"
)

// ownerHeader is the record header that names the principal whose share of the memory a group or a
// transactional id takes. All its records have it, because compaction may leave any one of them.
const ownerHeader = "ottla.owner"

// OwnerHeaders returns the headers that name an owner; none for [capacity.Unowned].
func OwnerHeaders(owner string) []Header {
	if owner == capacity.Unowned {
		return nil
	}
	return []Header{{Key: []byte(ownerHeader), Value: []byte(owner)}}
}

// Owner returns the owner that the record names, or else the known one.
func (r *Record) Owner(known string) string {
	for _, h := range r.Headers {
		if string(h.Key) == ownerHeader && string(h.Value) != known {
			return string(h.Value)
		}
	}
	return known
}

// A Refusal is the task to log that a request was refused at a memory limit. Many of Kafka's
// responses have no field for the reason. It goes to Options.LogRefusal at once.
type Refusal struct {
	Err                  error
	ID                   string // of the group, or the transactional id
	ClientID, ClientHost string
}

// A portion keeps the limits of a runner's trackers in step with the partitions that it has loaded.
// See [capacity.Tracker.SetPortion].
type portion struct {
	trackers []*capacity.Tracker
	mu       struct {
		sync.Mutex
		loaded, hosted int
		// usual is how many partitions this broker leads in a balanced cluster. The portion is
		// never less: one large group has to fit also while its partition is the only one here.
		usual int
	}
}

// setTopic counts the replicas that a broker has of the internal topic, which may be nil.
func (p *portion) setTopic(t *metadata.Topic, broker int32) {
	hosted, replicas := 0, 1
	if t != nil {
		for _, partition := range t.Partitions() {
			if slices.Contains(partition.Replicas, broker) {
				hosted, replicas = hosted+1, max(replicas, len(partition.Replicas)-len(partition.Adding))
			}
		}
	}
	p.mu.Lock()
	p.mu.hosted, p.mu.usual = hosted, (hosted+replicas-1)/replicas
	p.mu.Unlock()
	p.addLoaded(0)
}

func (p *portion) addLoaded(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.loaded += n
	for _, t := range p.trackers {
		t.SetPortion(max(p.mu.loaded, p.mu.usual), p.mu.hosted)
	}
}

// newMachine gives the partition an empty machine. The caller has the turn.
func (p *partition[Op]) newMachine() {
	p.account = p.runner.options.Trackers.Open()
	p.machine = p.runner.options.New(p.known.image, p.known.Config, p.account)
	p.runner.portion.addLoaded(1)
}

// dropMachine releases the machine, if there is one, and its memory. The caller has the turn.
func (p *partition[Op]) dropMachine() {
	if p.machine != nil {
		p.account.Close()
		p.machine, p.account = nil, nil
		p.runner.portion.addLoaded(-1)
	}
}
