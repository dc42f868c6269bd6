package pages

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/admin"
	"ottla/internal/observe/health"
)

// TestMemory: however many ask, the cluster is asked once a second, or more rarely if it has many
// partitions. An asker who leaves does not spoil the answer for the others.
func TestMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m memory
		asked := 0
		answer := func(ctx context.Context) (int, error) {
			asked++
			time.Sleep(100 * time.Millisecond)
			return asked, ctx.Err()
		}
		var all sync.WaitGroup
		for range 10 {
			all.Go(func() {
				if got, err := remember(t.Context(), &m, "x", answer); got != 1 || err != nil {
					t.Errorf("%d, %v", got, err)
				}
			})
		}
		all.Wait()
		time.Sleep(freshFor)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if _, err := remember(ctx, &m, "x", answer); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		if got, err := remember(t.Context(), &m, "x", answer); got != 3 || err != nil {
			t.Errorf("%d, %v", got, err)
		}
		m.partitions.Store(1000)
		time.Sleep(2 * freshFor)
		if got, err := remember(t.Context(), &m, "x", answer); got != 3 || err != nil {
			t.Errorf("%d, %v", got, err)
		}
		time.Sleep(freshFor)
		if got, err := remember(t.Context(), &m, "x", answer); got != 4 || err != nil {
			t.Errorf("%d, %v", got, err)
		}
		time.Sleep(forgetAfter + time.Second)
		if _, err := remember(t.Context(), &m, "y", answer); err != nil || len(m.answers) != 1 {
			t.Errorf("%d answers are kept, %v", len(m.answers), err)
		}
	})
}

// TestManyGroupsAreDescribedRarely: a page that polls does not keep a core busy with them.
func TestManyGroupsAreDescribedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m memory
		many := groupList{groups: slices.Repeat([]admin.GroupDetail{{Partitions: make([]admin.GroupPartition, 1000)}}, 1000)}
		asked := 0
		for range 50 {
			if _, err := remember(t.Context(), &m, "groups", func(context.Context) (groupList, error) { asked++; return many, nil }); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
		}
		if asked != 2 {
			t.Errorf("the groups were described %d times in 100 s, want 2", asked)
		}
	})
}

// TestFailureIsNotRemembered: all who waited for an answer get its error. The next one asks anew.
func TestFailureIsNotRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m memory
		asked := 0
		answer := func(context.Context) (int, error) {
			time.Sleep(100 * time.Millisecond)
			if asked++; asked == 1 {
				return 0, errors.New("the broker still starts")
			}
			return asked, nil
		}
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() {
				if got, err := remember(t.Context(), &m, "x", answer); err == nil {
					t.Errorf("the cluster was asked %d times", got)
				}
			})
		}
		all.Wait()
		if got, err := remember(t.Context(), &m, "x", answer); got != 2 || err != nil {
			t.Errorf("%d, %v", got, err)
		}
	})
}

// TestStuck: a group with members that stays at a record is stuck there. One without members rests.
func TestStuck(t *testing.T) {
	var readers health.Readers
	begin := time.Unix(1_800_000_000, 0)
	at := func(name string, members int) admin.GroupDetail {
		return admin.GroupDetail{Name: name, Members: make([]admin.GroupMember, members), Partitions: []admin.GroupPartition{{Topic: "t", Partition: 3, Committed: 6, Next: 6, Backlog: admin.Backlog{Lag: 2}}}}
	}
	end := begin.Add(health.StuckAfter)
	for _, now := range []time.Time{begin, end} {
		readers.Look(now, readings([]admin.GroupDetail{at("works", 1), at("at rest", 0)}))
	}
	if got := readers.Stuck(end, "works"); len(got) != 1 || got[0].Committed != 6 || !got[0].Since.Equal(begin) {
		t.Errorf("%+v", got)
	}
	if got := readers.Stuck(end, "at rest"); len(got) > 0 {
		t.Errorf("%+v", got)
	}
}

// TestBatch: a batch has the last records of each partition that fit, and counts all.
func TestBatch(t *testing.T) {
	var b Batch
	for i := range 5000 {
		b.add(finding{record: &admin.Record{Partition: int32(i / 2500), Offset: int64(i % 2500), ValueBytes: make([]byte, 10_000)}})
	}
	b.trim()
	if b.Found != 5000 || len(b.Records) != batchBytes/10_000 {
		t.Fatalf("%d found, %d records", b.Found, len(b.Records))
	}
	for i, r := range b.Records {
		if want := int64(2500 - len(b.Records)/2 + i/2); r.Offset != want {
			t.Fatalf("record %d has offset %d, want %d", i, r.Offset, want)
		}
	}
}

func TestAnswers(t *testing.T) {
	ago := func(seconds float64) *float64 { return &seconds }
	partition := func(leader int32, isr ...int32) admin.Partition {
		return admin.Partition{Leader: leader, Replicas: []int32{1, 2, 3}, ISR: isr, MinISR: 2}
	}
	topic := func(partitions ...admin.Partition) Answer {
		return aboutTopic(admin.TopicDetail{Partitions: partitions})
	}
	for _, test := range []struct {
		got  Answer
		want string
	}{
		{topic(partition(1, 1, 2, 3)), "Every replica is in sync."},
		{topic(partition(1, 1, 2), partition(2, 2, 3, 1)), "warning The topic is available. 1 of 2 partitions lacks an in-sync replica. Not in sync: broker 3."},
		{topic(partition(1, 1)), "critical 1 of 1 partition refuses writes with acks=all: too few replicas are in sync. Not in sync: broker 2 and broker 3."},
		{topic(partition(-1, 1), partition(-1, 1)), "critical 2 of 2 partitions cannot be read or written: no leader responds. Not in sync: broker 2 and broker 3."},
		{aboutTopics([]admin.Topic{{Name: "a", Offline: 1}, {Name: "b", UnderReplicated: 1}}), "critical Parts of a cannot be read or written."},
		{aboutGroups([]Group{{Group: admin.Group{Name: "a"}, Backlog: admin.Backlog{LagSeconds: ago(900)}, Behind: true}, {Backlog: admin.Backlog{LagSeconds: ago(1)}}}, false), "warning a is 15 minutes behind."},
		{aboutGroups(nil, true), "warning Groups of brokers that do not respond are missing from this list."},
		{aboutGroup(admin.GroupDetail{State: "NotReady", MissingTopics: []string{"a"}}, nil, ""), "warning The group cannot run: topic a is missing."},
		{aboutGroup(admin.GroupDetail{Backlog: admin.Backlog{Lag: 2, LagSeconds: ago(3)}, Partitions: []admin.GroupPartition{{Backlog: admin.Backlog{LagSeconds: ago(3)}}}}, nil, ""), "The group keeps up: 3.0 s behind."},
		{aboutGroup(admin.GroupDetail{Backlog: admin.Backlog{LagSeconds: ago(0)}, Partitions: []admin.GroupPartition{{Backlog: admin.Backlog{LagSeconds: ago(0)}}, {Backlog: admin.Backlog{Lag: -1}}}}, nil, ""), "warning The group's lag is unknown in 1 of 2 partitions."},
		{aboutGroup(admin.GroupDetail{Backlog: admin.Backlog{Lag: 2, LagSeconds: ago(3)}, Partitions: []admin.GroupPartition{{Backlog: admin.Backlog{Lag: 2, LagSeconds: ago(3)}}, {Backlog: admin.Backlog{Lag: -1}}}}, nil, ""), "warning The group's lag is unknown in 1 of 2 partitions."},
		{aboutBrokers([]admin.Broker{{ID: 1, State: "up"}, {ID: 2, State: "fenced"}, {ID: 3, State: "silent"}}), "critical 1 of 3 brokers is in service. Out of service: broker 2 and broker 3."},
		{aboutSettings([]Setting{{Setting: admin.Setting{Source: "file"}}, {Setting: admin.Setting{Source: "default"}}}, nil), "1 setting is set, the others have their defaults."},
	} {
		got := test.got.Text
		if test.got.Severity != "" {
			got = string(test.got.Severity) + " " + got
		}
		if got != test.want {
			t.Errorf("%q, want %q", got, test.want)
		}
	}
}
