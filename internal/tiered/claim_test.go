package tiered

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
)

func emptyStore() objstore.Store { return objstore.NewDirectory(vfs.NewMem(), "/cold") }

// newClaim returns the claim of a broker with an empty disk, in a cluster that has copied nothing.
func newClaim(store objstore.Store, cluster string, broker int32, alone bool) *claim {
	return &claim{store: store, ClaimOptions: ClaimOptions{
		ClusterID: cluster, Broker: broker, Alone: func() bool { return alone }, Used: func(context.Context) (bool, error) { return false, nil },
		Address: "file:///cold", FS: vfs.NewMem(), File: "/ottla-store",
	}}
}

// restarted returns the claim of the broker's next process, which finds a store at its address.
func (c *claim) restarted(store objstore.Store) *claim {
	return &claim{store: store, ClaimOptions: c.ClaimOptions}
}

// expect acquires the claim for a topic. refusal is a part of the error that is wanted, if any is.
func (c *claim) expect(t *testing.T, want bool, refusal string) {
	t.Helper()
	got, err := c.acquire(t.Context(), true)
	if got != want || (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
		t.Fatalf("broker %d: claimed %t, error %v; want %t, %q", c.Broker, got, err, want, refusal)
	}
}

func expectObjects(t *testing.T, store objstore.Store, want ...string) {
	t.Helper()
	if got, err := names(t.Context(), store, "", func(string, int64) bool { return true }); err != nil || !slices.Equal(got, want) {
		t.Fatalf("the store has %q, error %v; want %q", got, err, want)
	}
}

func putEmpty(t *testing.T, store objstore.Store, name string) {
	t.Helper()
	if err := store.Put(t.Context(), name, bytes.NewReader(nil), 0); err != nil {
		t.Fatal(err)
	}
}

// TestClaim: a cluster that is refused a store leaves it to the one that has it.
func TestClaim(t *testing.T) {
	store := emptyStore()
	owner, other := newClaim(store, "owner", 1, true), newClaim(store, "other", 1, true)
	owner.expect(t, true, "")
	other.expect(t, false, "belongs to cluster owner")
	owner.restarted(store).expect(t, true, "")
	expectObjects(t, store, "ottla-clusters/owner")
	if err := Disown(t.Context(), store, "owner"); err != nil {
		t.Fatal(err)
	}
	other.expect(t, true, "")
}

// TestNewStoreNeedsWitness: the first broker of a cluster starts on an empty mount point, before
// any other is registered. The others claim the store, and it claims nothing.
func TestNewStoreNeedsWitness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, mountPoint := emptyStore(), emptyStore()
		first, second, third := newClaim(mountPoint, "c", 1, true), newClaim(store, "c", 2, false), newClaim(store, "c", 3, false)
		if claimed, err := first.acquire(t.Context(), false); claimed || err != nil {
			t.Fatalf("without a topic: claimed %t, error %v", claimed, err)
		}
		first.Alone = second.Alone
		second.expect(t, false, "")
		third.expect(t, true, "")
		second.expect(t, true, "")
		expectObjects(t, store, "ottla-clusters/c")
		first.expect(t, false, "")
		time.Sleep(2 * probeTimeout)
		first.expect(t, false, "no other broker has written to it")
		first.store = store
		first.expect(t, true, "")
	})
}

// TestEmptyMountPointIsNotClaimed: a lone broker has the evidence of its own disk, or of the
// cluster.
func TestEmptyMountPointIsNotClaimed(t *testing.T) {
	store, mountPoint := emptyStore(), emptyStore()
	c := newClaim(store, "c", 1, true)
	c.expect(t, true, "")
	c.restarted(mountPoint).expect(t, false, "this broker has used it before")

	upgraded := newClaim(mountPoint, "c", 1, true)
	upgraded.Used = func(context.Context) (bool, error) { return true, nil }
	upgraded.expect(t, false, "the cluster has copied segments before")

	c.store = mountPoint
	if c.verify(t.Context()) == nil {
		t.Error("the store was unmounted under a running broker, which still takes it for claimed")
	}
	c.expect(t, false, "this broker has used it before")
	expectObjects(t, mountPoint)
	putEmpty(t, mountPoint, SegmentName{Topic: "t", TopicID: uuid.Random(), ID: uuid.Random()}.String()+ManifestSuffix)
	c.restarted(mountPoint).expect(t, false, "this broker has used it before")

	moved := c.restarted(emptyStore())
	moved.Address = "file:///elsewhere"
	moved.expect(t, true, "")

	putEmpty(t, mountPoint, "ottla-clusters/c") // as the error advises
	c.expect(t, true, "")
}

// TestStoreWithSegmentsIsClaimed: Apache Kafka and a lost cluster leave segments and no claim. A
// segment counts as stored only with all its objects.
func TestStoreWithSegmentsIsClaimed(t *testing.T) {
	store, s := emptyStore(), &Segment{SegmentName: SegmentName{Topic: "t", TopicID: uuid.Random(), ID: uuid.Random()}}
	putEmpty(t, store, s.String()+ManifestSuffix)
	putEmpty(t, store, s.String()+IndexesSuffix)
	c := newClaim(store, "c", 1, false)
	c.Used = func(context.Context) (bool, error) { return true, nil }
	c.expect(t, true, "")
	if c.verifyStored(t.Context(), s) == nil {
		t.Error("a segment counts as stored without its records")
	}
	putEmpty(t, store, s.String()+LogSuffix)
	if err := c.verifyStored(t.Context(), s); err != nil {
		t.Error(err)
	}
}
