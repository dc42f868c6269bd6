package broker

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
)

// oldOffsetsTimeout bounds how long a change waits for the offsets that it replaces. After that its
// entry has no old values.
const oldOffsetsTimeout = time.Second

// A groupChange gathers the entry for a change of one group's offsets.
type groupChange struct {
	entry  audit.Entry
	before map[string]string // offsets by partitionName; nil if this broker could not read them
	// accepted says that some part of the request has taken effect, or may have.
	accepted bool
}

// newGroupChange reads the offsets of a group, if the client may do op to it.
func (b *Broker) newGroupChange(ctx context.Context, action, group string, op auth.Operation, share bool) *groupChange {
	c := &groupChange{entry: audit.New(action, audit.Group, group)}
	if ctx.Err() != nil || !b.authorizer.Allows(auth.Quietly(ctx), op, auth.Group, group) {
		return c
	}
	ctx, cancel := context.WithTimeout(ctx, oldOffsetsTimeout)
	defer cancel()
	if share {
		c.before = b.startOffsets(ctx, group)
	} else {
		c.before = b.committedOffsets(ctx, group)
	}
	return c
}

func (b *Broker) committedOffsets(ctx context.Context, group string) map[string]string {
	const version = 8 // has several groups, and topics by name
	asked := kmsg.NewOffsetFetchRequestGroup()
	asked.Group = group
	resp, err := b.CallGroups(ctx, &kmsg.OffsetFetchRequest{Version: version, Groups: []kmsg.OffsetFetchRequestGroup{asked}})
	if err != nil || resp.(*kmsg.OffsetFetchResponse).Groups[0].ErrorCode != 0 {
		return nil
	}
	offsets := map[string]string{}
	for _, t := range resp.(*kmsg.OffsetFetchResponse).Groups[0].Topics {
		for _, p := range t.Partitions {
			offsets[partitionName(t.Topic, p.Partition)] = strconv.FormatInt(p.Offset, 10)
		}
	}
	return offsets
}

func (b *Broker) startOffsets(ctx context.Context, group string) map[string]string {
	resp := b.describeShareGroupOffsets(auth.AsNode(ctx), &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}})
	if len(resp.Groups) == 0 || resp.Groups[0].ErrorCode != 0 {
		return nil
	}
	offsets := map[string]string{}
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			if p.StartOffset >= 0 {
				offsets[partitionName(t.Topic, p.Partition)] = strconv.FormatInt(p.StartOffset, 10)
			}
		}
	}
	return offsets
}

// accepts reports whether a part of the request with this error code belongs in the entry. A broker
// that could read the offsets was the coordinator. If it then fails, its successor may have the
// change.
func (c *groupChange) accepts(code int16) bool {
	unconfirmed := c.before != nil && (code == kerr.NotCoordinator.Code || code == kerr.CoordinatorNotAvailable.Code || code == kerr.RequestTimedOut.Code)
	if code != 0 && !unconfirmed {
		return false
	}
	c.accepted, c.entry.Unconfirmed = true, c.entry.Unconfirmed || unconfirmed
	return true
}

// set notes the new offset of a partition, which is nil if it is deleted.
func (c *groupChange) set(partition string, offset *string, code int16) {
	var before *string
	if text, ok := c.before[partition]; ok {
		before = &text
	}
	if c.accepts(code) {
		c.entry.Add(partition, before, offset)
	}
}

// deleteAll notes the deletion of the offsets whose names have a prefix.
func (c *groupChange) deleteAll(prefix string, code int16) {
	if !c.accepts(code) {
		return
	}
	deleted := map[string]string{}
	for partition, offset := range c.before {
		if strings.HasPrefix(partition, prefix) {
			deleted[partition] = offset
		}
	}
	c.entry.Compare(deleted, nil, nil)
}

func (c *groupChange) entries() []audit.Entry {
	if !c.accepted {
		return nil
	}
	return []audit.Entry{c.entry}
}

// auditSeek records a reset of offsets by ottla's tools. Any other commit is not a change.
func (b *Broker) auditSeek(ctx context.Context, req *kmsg.OffsetCommitRequest) outcome {
	if !protocol.IsAdministrative(&req.UnknownTags) {
		return nil
	}
	c, img, wanted := b.newGroupChange(ctx, "seek", req.Group, auth.Read, false), b.view.Image(), map[string]*string{}
	nameOf := func(name string, id uuid.UUID) string {
		if t := img.Topic(id); t != nil {
			return t.Name
		}
		return name
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			wanted[partitionName(nameOf(t.Topic, t.TopicID), p.Partition)] = audit.Value(p.Offset)
		}
	}
	return func(resp kmsg.Response) []audit.Entry {
		for _, t := range resp.(*kmsg.OffsetCommitResponse).Topics {
			for _, p := range t.Partitions {
				name := partitionName(nameOf(t.Topic, t.TopicID), p.Partition)
				c.set(name, wanted[name], p.ErrorCode)
			}
		}
		return c.entries()
	}
}

func (b *Broker) auditShareSeek(ctx context.Context, req *kmsg.AlterShareGroupOffsetsRequest) outcome {
	c, wanted := b.newGroupChange(ctx, "seek", req.GroupID, auth.Read, true), map[string]*string{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			wanted[partitionName(t.Topic, p.Partition)] = audit.Value(p.StartOffset)
		}
	}
	return func(answer kmsg.Response) []audit.Entry {
		resp := answer.(*kmsg.AlterShareGroupOffsetsResponse)
		if resp.ErrorCode != 0 {
			c.accepts(resp.ErrorCode)
			return c.entries()
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				name := partitionName(t.Topic, p.Partition)
				c.set(name, wanted[name], p.ErrorCode)
			}
		}
		return c.entries()
	}
}

func (b *Broker) auditOffsetDelete(ctx context.Context, req *kmsg.OffsetDeleteRequest) outcome {
	c := b.newGroupChange(ctx, "delete-offsets", req.Group, auth.Delete, false)
	return func(answer kmsg.Response) []audit.Entry {
		resp := answer.(*kmsg.OffsetDeleteResponse)
		if resp.ErrorCode != 0 {
			c.accepts(resp.ErrorCode)
			return c.entries()
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				c.set(partitionName(t.Topic, p.Partition), nil, p.ErrorCode)
			}
		}
		return c.entries()
	}
}

func (b *Broker) auditShareOffsetDelete(ctx context.Context, req *kmsg.DeleteShareGroupOffsetsRequest) outcome {
	c := b.newGroupChange(ctx, "delete-offsets", req.GroupID, auth.Delete, true)
	return func(answer kmsg.Response) []audit.Entry {
		resp := answer.(*kmsg.DeleteShareGroupOffsetsResponse)
		if resp.ErrorCode != 0 {
			c.accepts(resp.ErrorCode)
			return c.entries()
		}
		for _, t := range resp.Topics {
			c.deleteAll(t.Topic+":", t.ErrorCode)
		}
		return c.entries()
	}
}

// auditDeleteGroups keeps the committed offsets of a group, by which its deletion can be undone.
func (b *Broker) auditDeleteGroups(ctx context.Context, req *kmsg.DeleteGroupsRequest) outcome {
	ctx, cancel := context.WithTimeout(ctx, oldOffsetsTimeout) // for all groups together
	defer cancel()
	changes := map[string]*groupChange{}
	for _, group := range req.Groups {
		if changes[group] == nil {
			changes[group] = b.newGroupChange(ctx, audit.Delete, group, auth.Delete, false)
		}
	}
	return func(resp kmsg.Response) (entries []audit.Entry) {
		for _, g := range resp.(*kmsg.DeleteGroupsResponse).Groups {
			if c := changes[g.Group]; c != nil {
				c.deleteAll("", g.ErrorCode)
				entries = append(entries, c.entries()...)
				delete(changes, g.Group)
			}
		}
		return entries
	}
}
