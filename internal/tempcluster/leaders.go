package tempcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/coordinator"
	"ottla/internal/metadata"
	"ottla/internal/node"
	"ottla/internal/protocol/records"
)

func (c *Cluster) anyNode() (*node.Node, error) {
	if nodes := c.Running(); len(nodes) > 0 {
		return nodes[0], nil
	}
	return nil, errors.New("all nodes were killed: restart one first")
}

// topic returns a topic as the running node with the newest metadata knows it.
func (c *Cluster) topic(name string) (*metadata.Topic, error) {
	n, err := c.anyNode()
	if err != nil {
		return nil, err
	}
	newest := n.View().Image()
	for _, n := range c.Running() {
		if img := n.View().Image(); img.Offset > newest.Offset {
			newest = img
		}
	}
	if t := newest.TopicByName(name); t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("there is no topic %q", name)
}

// partition is like topic. Its errors are final.
func (c *Cluster) partition(topic string, id int32) (*metadata.Partition, error) {
	t, err := c.topic(topic)
	if err != nil {
		return nil, finalError{err}
	}
	if id < 0 || int(id) >= t.PartitionCount() {
		return nil, finalError{fmt.Errorf("topic %q has the partitions 0 to %d, not %d", topic, t.PartitionCount()-1, id)}
	}
	return t.Partition(id), nil
}

// Leader returns the node that leads a partition. It waits until that is a running one.
func (c *Cluster) Leader(ctx context.Context, topic string, partition int32) (leader int32, err error) {
	err = retry(ctx, func() error {
		p, err := c.partition(topic, partition)
		if err != nil {
			return err
		}
		if leader = p.Leader; leader == metadata.NoLeader || c.members[leader-1].node.Load() == nil {
			return fmt.Errorf("no running node leads %s-%d, whose replicas are on %v", topic, partition, p.Replicas)
		}
		return nil
	})
	return leader, err
}

// MoveLeader makes a node the leader of a partition, and waits until all running nodes know that.
// The node becomes the preferred leader, so that the controller does not move it back. If it has no
// replica, it takes over that of the last node in the assignment.
func (c *Cluster) MoveLeader(ctx context.Context, topic string, partition, to int32) error {
	if _, err := c.pick([]int32{to}, true); err != nil {
		return err
	}
	err := retry(ctx, func() error {
		p, err := c.partition(topic, partition)
		switch {
		case err != nil:
			return err
		case p.Reassigning():
			return errors.New("its reassignment has not finished")
		case p.Replicas[0] != to:
			others := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == to })
			replicas := append([]int32{to}, others...)[:len(p.Replicas)]
			moved, err := c.admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{topic: {partition: replicas}})
			return errors.Join(errors.New("its replicas are not in the new order"), err, moved.Error())
		case p.Leader != to:
			elected, err := c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {partition: {}}})
			return errors.Join(fmt.Errorf("node %d is not elected", to), err, elected[topic][partition].Err)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("move the leader of %s-%d: %w", topic, partition, err)
	}
	return c.awaitImages(ctx, func(img *metadata.Image) bool {
		t := img.TopicByName(topic)
		return t != nil && t.Partition(partition) != nil && t.Partition(partition).Leader == to
	})
}

// Coordinator returns the node that coordinates a group. It waits until that is a running one.
func (c *Cluster) Coordinator(ctx context.Context, group string) (int32, error) {
	partition, err := c.offsetsPartition(group)
	if err != nil {
		return 0, err
	}
	return c.Leader(ctx, records.GroupTopic, partition)
}

// MoveCoordinator makes a node the coordinator of a group, and of those in the same partition of
// the offsets topic.
func (c *Cluster) MoveCoordinator(ctx context.Context, group string, to int32) error {
	partition, err := c.offsetsPartition(group)
	if err != nil {
		return err
	}
	return c.MoveLeader(ctx, records.GroupTopic, partition, to)
}

func (c *Cluster) offsetsPartition(group string) (int32, error) {
	t, err := c.topic(records.GroupTopic)
	if err != nil {
		return 0, err
	}
	return coordinator.PartitionFor(group, int32(t.PartitionCount())), nil
}

// createOffsetsTopic has the cluster create it now. Otherwise the first consumer would be told to
// come back, which takes a client 250 ms.
func (c *Cluster) createOffsetsTopic(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	err := retry(ctx, func() error {
		err := c.admin.FindGroupCoordinators(ctx, "any").Error()
		if err != nil && !kerr.IsRetriable(err) {
			return finalError{err}
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("create %s (is offsets.topic.replication.factor above the number of nodes?): %w", records.GroupTopic, err)
	}
	return c.awaitImages(ctx, func(img *metadata.Image) bool { return img.TopicByName(records.GroupTopic) != nil })
}
