package tiered

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/protocol/records"
)

// clusters begins the names of the objects by which clusters say that a place is theirs.
const clusters = "ottla-clusters/"

// Disown notes that a cluster uses a store no more. It must be gone for good: it would delete what
// others store there.
func Disown(ctx context.Context, store objstore.Store, cluster string) error {
	return store.Delete(ctx, clusters+cluster)
}

// probes begins the names of the objects by which the brokers of a cluster find out whether they
// share a store that is not claimed yet: ottla-probes/<cluster id>/<broker id>.
const probes = "ottla-probes/"

// ClaimOptions are the evidence by which a broker tells a new store from an empty mount point.
type ClaimOptions struct {
	ClusterID string
	Broker    int32
	// Alone reports whether no other broker of ottla is registered.
	Alone func() bool
	// Used reports whether the cluster has recorded segments that the store should have.
	Used func(context.Context) (bool, error)
	// Address names the store. File, on this broker's disk, says how far the broker has used it, in
	// one line: "probed" or "claimed", a space, and the address.
	Address string
	FS      vfs.FS
	File    string
}

// A claim is the object that says that a store is this cluster's. Nothing is written to a store or
// deleted in it without that object, since it may be a directory where nothing is mounted.
type claim struct {
	ClaimOptions
	store objstore.Store
	held  atomic.Bool // the last look found it
	// unreachableAt is when isReachable last failed, in ms since 1970.
	unreachableAt atomic.Int64

	// Of the goroutine that calls acquire.
	waiting time.Time // since when its probe has had no witness; zero if it has not
	use     string    // how far this broker has used the store, as far as this process knows
	saved   bool      // File says so
}

// How far a broker has used a store.
const (
	probed  = "probed"
	claimed = "claimed"
)

// probeTimeout is how long a broker waits for the probe of another one before it reports that.
const probeTimeout = time.Minute

// acquire reports whether the store is claimed, and claims it if it is the right one. needed says
// that this broker has a topic with remote storage. Without an error, false means "not yet".
func (c *claim) acquire(ctx context.Context, needed bool) (bool, error) {
	if !c.held.Load() {
		found, err := c.establish(ctx, needed)
		if err != nil {
			return false, fmt.Errorf("claim the store: %w", err)
		}
		if !found {
			return false, nil
		}
		c.held.Store(true)
	}
	c.remember(claimed)
	return true, nil
}

func (c *claim) establish(ctx context.Context, needed bool) (bool, error) {
	// The probes are listed first: they are deleted only after the claim is written.
	probing, err := c.probing(ctx)
	if err != nil {
		return false, err
	}
	found, err := c.find(ctx)
	if err == nil && !found {
		if found, err = c.mayWrite(ctx, probing, needed); found && err == nil {
			err = c.write(ctx)
		}
	}
	if !found || err != nil {
		return false, err
	}
	probing, err = c.probing(ctx)
	for _, broker := range probing {
		err = errors.Join(err, c.store.Delete(ctx, c.probePrefix()+broker))
	}
	return true, err
}

// mayWrite reports whether a store without a claim is shown to be the right one: it has segments,
// as Apache Kafka or a lost cluster leaves it, or it is new and another broker sees it too. A
// broker that is alone has no such witness. It claims a new store as late as it can, since others
// may come. probing are the brokers whose probes are there.
func (c *claim) mayWrite(ctx context.Context, probing []string, needed bool) (bool, error) {
	use := c.recall()
	if use == claimed { // segments prove nothing then: a copy may have met the empty mount point
		return false, c.missing("this broker has used it before")
	}
	if has, err := hasSegments(ctx, c.store); has || err != nil {
		return has, err
	}
	if used, err := c.Used(ctx); err != nil {
		return false, err
	} else if used {
		return false, c.missing("the cluster has copied segments before")
	}
	self := strconv.Itoa(int(c.Broker))
	other := func(broker string) bool { return broker != self }
	if len(probing) == 0 {
		if use == probed {
			return false, c.missing("this broker has used it before")
		}
		if err := c.store.Put(ctx, c.probePrefix()+self, bytes.NewReader(nil), 0); err != nil {
			return false, err
		}
		var err error
		if probing, err = c.probing(ctx); err != nil { // of two that probe at once, one sees the other
			return false, err
		}
	}
	if slices.ContainsFunc(probing, other) || needed && c.Alone() {
		return true, nil
	}
	c.remember(probed)
	if c.waiting.IsZero() {
		c.waiting = time.Now()
	}
	if needed && time.Since(c.waiting) > probeTimeout {
		return false, c.missing("no other broker has written to it")
	}
	return false, nil
}

func (c *claim) probePrefix() string { return probes + c.ClusterID + "/" }

// probing returns the brokers whose probes are in the store.
func (c *claim) probing(ctx context.Context) ([]string, error) {
	return names(ctx, c.store, c.probePrefix(), func(broker string, _ int64) bool { return isNumber(broker) })
}

// write writes the claim. It fails if another cluster has come at the same time.
func (c *claim) write(ctx context.Context) error {
	if err := c.store.Put(ctx, clusters+c.ClusterID, bytes.NewReader(nil), 0); err != nil {
		return err
	}
	return c.verify(ctx)
}

// remember notes how far this broker has used the store. If the disk is full, a later call saves
// it.
func (c *claim) remember(use string) {
	if c.recall() != use || !c.saved {
		c.use, c.saved = use, vfs.WriteFileAtomic(c.FS, c.File, []byte(use+" "+c.Address+"\n")) == nil
	}
}

// recall returns how far this broker has used the store; "" if it has not, or File is lost.
func (c *claim) recall() string {
	if c.use == "" {
		line, _ := vfs.ReadFile(c.FS, c.File) // without it the other evidence has to do
		if use, ok := strings.CutSuffix(string(line), " "+c.Address+"\n"); ok {
			c.use, c.saved = use, true
		}
	}
	return c.use
}

// verify fails unless the store has the claim now.
func (c *claim) verify(ctx context.Context) error {
	found, err := c.find(ctx)
	if err == nil && !found {
		c.held.Store(false)
		return c.missing("it had that a moment ago")
	}
	return err
}

// reachTimeout is how long isReachable waits for the store, and how long its failure stands.
const reachTimeout = 5 * time.Second

// isReachable reports whether the store shows the claim in time. A failure stands for a while, so
// that many partitions do not wait for a silent store one after the other.
func (c *claim) isReachable(ctx context.Context) bool {
	if time.Since(time.UnixMilli(c.unreachableAt.Load())) < reachTimeout {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	found, err := c.find(ctx)
	if err != nil {
		c.unreachableAt.Store(time.Now().UnixMilli())
	}
	return found && err == nil
}

// find reports whether the store has the claim. It fails if another cluster has one there: neither
// knows which of the other's objects are needed.
func (c *claim) find(ctx context.Context) (bool, error) {
	ids, err := Clusters(ctx, c.store)
	for _, id := range ids {
		if id != c.ClusterID {
			return false, fmt.Errorf("the store belongs to cluster %s: give this one, %s, another prefix in ottla.remote.url; "+
				"if the other cluster is lost permanently, restore its topics with: ottla tier restore URL --lost-cluster %s", id, c.ClusterID, id)
		}
	}
	return len(ids) > 0, err
}

// missing returns the error for a store without the claim, and why it is not taken for a new one.
func (c *claim) missing(why string) error {
	return fmt.Errorf("the store lacks the object %s%s, and %s: mount it, or correct ottla.remote.url; "+
		"if it is the right store, and is new or was emptied on purpose, create that object, empty", clusters, c.ClusterID, why)
}

// verifyStored fails unless the claimed store has the objects of a segment that were just written.
// The store may have been unmounted, or mounted again, while they were.
func (c *claim) verifyStored(ctx context.Context, s *Segment) error {
	if err := c.verify(ctx); err != nil {
		return err
	}
	all := []string{LogSuffix, IndexesSuffix, ManifestSuffix}
	suffixes, err := names(ctx, c.store, s.String(), func(suffix string, _ int64) bool { return slices.Contains(all, suffix) })
	for _, suffix := range all {
		if err == nil && !slices.Contains(suffixes, suffix) {
			return fmt.Errorf("the store lacks %s%s, which was just written: see that it stays mounted", s.String(), suffix)
		}
	}
	return err
}

// HasSegments reports whether segments of any partition are recorded as copied. It reads all
// of the topic, which must exist.
func (m *RemoteMetadata) HasSegments(ctx context.Context) (bool, error) {
	ends, err := kadm.NewClient(m.client).ListEndOffsets(ctx, records.RemoteTopic)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return false, fmt.Errorf("find the end of %s: %w", records.RemoteTopic, err)
	}
	for n, end := range ends[records.RemoteTopic] {
		if end.Offset == 0 {
			continue
		}
		if err := m.awaitAll(ctx, n); err != nil {
			return false, err
		}
	}
	return slices.ContainsFunc(m.keys(), func(p topicpartition.ByID) bool { return m.size(p) > 0 }), nil
}
