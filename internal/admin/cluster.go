package admin

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// A ClusterStatus is a cluster in numbers.
type ClusterStatus struct {
	ClusterID       string `json:"cluster_id"`
	Controller      int32  `json:"controller" doc:"the active one; -1 if none is known"`
	Brokers         int    `json:"brokers"`
	Unresponsive    int    `json:"unresponsive_brokers" doc:"those of the brokers that do not respond"`
	Topics          int    `json:"topics" doc:"internal ones not counted"`
	Partitions      int    `json:"partitions"`
	Offline         int    `json:"offline_partitions"`
	UnderReplicated int    `json:"under_replicated_partitions"`
	Reassigning     int    `json:"reassigning_partitions" doc:"partitions to which a reassignment is adding a replica"`
	NotPreferred    int    `json:"not_preferred_leaders" doc:"partitions whose leader is not the preferred replica"`
}

// Status counts what there is in the cluster.
func (c *Cluster) Status(ctx context.Context) (ClusterStatus, error) {
	m, err := c.admin.Metadata(ctx)
	if err != nil {
		return ClusterStatus{}, Failed("fetch metadata", err, "", "")
	}
	said := c.leaders(ctx, m.Brokers.NodeIDs())
	controller, err := c.activeController(ctx)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) { // which does not mean that there is none
		return ClusterStatus{}, err
	}
	return inTotal(m, said, controller), nil
}

// inTotal counts what the metadata have, and what the brokers have said.
func inTotal(m kadm.Metadata, said *leaders, controller int32) ClusterStatus {
	s := ClusterStatus{ClusterID: m.Cluster, Controller: controller, Brokers: len(m.Brokers)}
	for _, b := range m.Brokers {
		if said.silent[b.NodeID] {
			s.Unresponsive++
		}
	}
	for _, t := range m.Topics {
		if !IsInternal(t) {
			s.Topics++
		}
		row := inNumbers(t, said)
		s.Partitions += row.Partitions
		s.Offline += row.Offline
		s.UnderReplicated += row.UnderReplicated
		s.Reassigning += row.Reassigning
		for _, d := range t.Partitions {
			if p := said.corrected(d); p.Leader >= 0 && !p.Silent && len(p.Replicas) > 0 && p.Leader != p.Replicas[0] {
				s.NotPreferred++
			}
		}
	}
	return s
}
