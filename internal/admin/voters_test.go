package admin

import (
	"testing"
	"time"
)

// TestVoterRemovalKeepsMajority: a voter is removed only if most of the others respond.
func TestVoterRemovalKeepsMajority(t *testing.T) {
	now := time.Now()
	longAgo := now.Add(-2 * voterSilence)
	for _, c := range []struct {
		voters, silent int32 // the ids count from 1, and the last ones are silent
		remove         int32
		refused        bool
	}{
		{voters: 2, remove: 2},
		{voters: 3, remove: 1},
		{voters: 3, silent: 1, remove: 3},
		{voters: 3, silent: 1, remove: 2, refused: true},
		{voters: 3, silent: 1, remove: 1, refused: true},
		{voters: 4, silent: 1, remove: 2},
		{voters: 5, silent: 2, remove: 5},
		{voters: 5, silent: 2, remove: 2, refused: true},
	} {
		s := QuorumStatus{Replicas: []QuorumReplica{{ID: 1, Role: "leader", LastFetch: &now}, {ID: 9, Role: "observer", LastFetch: &now}}}
		for id := int32(2); id <= c.voters; id++ {
			r := QuorumReplica{ID: id, Role: "follower", LastFetch: &now}
			if id > c.voters-c.silent {
				r.LastFetch = &longAgo
			}
			s.Replicas = append(s.Replicas, r)
		}
		if _, err := s.planRemoval(c.remove); (err != nil) != c.refused {
			t.Errorf("%+v: error %v", c, err)
		}
	}
}
