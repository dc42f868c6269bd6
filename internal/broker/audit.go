package broker

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/protocol"
	"ottla/internal/replica"
	"ottla/internal/transport"
)

// An auditor reads the old values before a request is handled. It returns nil if the request is not
// an administrative change. It must copy what it needs of the request, which handlers may change.
type auditor func(b *Broker, ctx context.Context, req kmsg.Request) outcome

// An outcome returns the entries of the audit trail for a response. It must not block.
type outcome func(resp kmsg.Response) []audit.Entry

// auditors has the APIs by which administrators change what the metadata log does not have, and
// AlterTable, which reaches the controller without its client. The controller records all other
// changes. TestEveryChangeIsAudited fails for an API that neither of them records.
var auditors = map[int16]auditor{
	int16(kmsg.DeleteRecords):           auditorOf((*Broker).auditTrim),
	int16(kmsg.AlterReplicaLogDirs):     auditorOf((*Broker).auditMove),
	int16(kmsg.InitProducerID):          auditorOf((*Broker).auditAbort),
	int16(kmsg.WriteTxnMarkers):         auditorOf((*Broker).auditMarkers),
	int16(kmsg.OffsetCommit):            auditorOf((*Broker).auditSeek),
	int16(kmsg.OffsetDelete):            auditorOf((*Broker).auditOffsetDelete),
	int16(kmsg.DeleteGroups):            auditorOf((*Broker).auditDeleteGroups),
	int16(kmsg.AlterShareGroupOffsets):  auditorOf((*Broker).auditShareSeek),
	int16(kmsg.DeleteShareGroupOffsets): auditorOf((*Broker).auditShareOffsetDelete),
	protocol.UndeleteRecordsKey:         auditorOf((*Broker).auditUndelete),
	protocol.CompactRecordsKey:          auditorOf((*Broker).auditCompaction),
	protocol.AlterTableKey:              auditorOf((*Broker).auditTable),
}

func auditorOf[Req kmsg.Request](f func(*Broker, context.Context, Req) outcome) auditor {
	return func(b *Broker, ctx context.Context, req kmsg.Request) outcome { return f(b, ctx, req.(Req)) }
}

// A decision is the transport.Pending of a change. The change takes effect even if its client
// disconnects, in which case the response is never polled.
type decision interface {
	// whenDecided calls f once the response says what has changed.
	whenDecided(f func(kmsg.Response))
}

// handleAudited calls a handler, and records the changes that it makes.
func (b *Broker) handleAudited(ctx context.Context, r *transport.Request, observe auditor, h handler) (transport.Response, transport.Pending) {
	entries := observe(b, ctx, r.Body)
	resp, pending := h(b, ctx, r)
	if entries == nil {
		return resp, pending
	}
	record := func(resp kmsg.Response) { b.audit.Record(ctx, entries(resp)...) }
	if pending != nil {
		pending.(decision).whenDecided(record)
	} else if resp, ok := resp.(kmsg.Response); ok {
		record(resp)
	}
	return resp, pending
}

// partitionName returns the name of a change to one partition.
func partitionName(topic string, partition int32) string {
	return fmt.Sprintf("%s:%d", topic, partition)
}

// appendChanged appends an entry if it has changes.
func appendChanged(entries []audit.Entry, e audit.Entry) []audit.Entry {
	if len(e.Changes) == 0 {
		return entries
	}
	return append(entries, e)
}

// isInDoubt reports whether a write to __remote_log_metadata may take effect although its request
// has failed with a code.
func isInDoubt(code int16) bool {
	return code == kerr.UnknownServerError.Code || kerr.IsRetriable(kerr.ErrorForCode(code))
}

// A trim is what a DeleteRecords request wants of one partition.
type trim struct {
	part          *replica.Partition
	start, wanted int64 // log start offsets
	isTiered      bool  // and this broker leads it
}

func (b *Broker) auditTrim(ctx context.Context, req *kmsg.DeleteRecordsRequest) outcome {
	trims := map[string]trim{} // of the partitions that the request may trim
	for _, t := range req.Topics {
		if !b.authorizer.AllowsTopic(auth.Quietly(ctx), auth.Delete, t.Topic) {
			continue
		}
		for _, p := range t.Partitions {
			part, err := b.Replicas.GetByName(t.Topic, p.Partition)
			if err != nil || p.Offset >= 0 && p.Offset <= part.LogStartOffset() {
				continue
			}
			if p.Offset < 0 {
				p.Offset = part.HighWatermark()
			}
			log, _, leads := part.Leadership()
			trims[partitionName(t.Topic, p.Partition)] = trim{part, part.LogStartOffset(), p.Offset, leads && log.Remote().IsTiered()}
		}
	}
	return func(resp kmsg.Response) (entries []audit.Entry) {
		for _, t := range resp.(*kmsg.DeleteRecordsResponse).Topics {
			e := audit.New("trim", audit.Topic, t.Topic)
			for _, p := range t.Partitions {
				name := partitionName(t.Topic, p.Partition)
				asked, ok := trims[name]
				if !ok {
					continue
				}
				delete(trims, name)
				switch start := asked.part.LogStartOffset(); {
				case start > asked.start && p.ErrorCode != kerr.NotLeaderForPartition.Code: // also if the followers time out
					e.Add(name, audit.Value(asked.start), audit.Value(start))
				case asked.isTiered && isInDoubt(p.ErrorCode):
					e.Add(name, audit.Value(asked.start), audit.Value(asked.wanted))
					e.Unconfirmed = true
				}
			}
			entries = appendChanged(entries, e)
		}
		return entries
	}
}

func (b *Broker) auditUndelete(_ context.Context, req *protocol.UndeleteRecordsRequest) outcome {
	if req.ValidateOnly {
		return nil
	}
	e := audit.New("undelete", audit.Topic, req.Topic)
	return func(resp kmsg.Response) []audit.Entry {
		for _, p := range resp.(*protocol.UndeleteRecordsResponse).Partitions {
			e.Add(partitionName(e.Topic, p.Partition), audit.Value(p.PreviousStartOffset), audit.Value(p.LogStartOffset))
			// An error without a message has come before the attempt.
			e.Unconfirmed = e.Unconfirmed || p.ErrorMessage != "" && isInDoubt(p.ErrorCode)
		}
		if e.Unconfirmed {
			return []audit.Entry{e}
		}
		return appendChanged(nil, e)
	}
}

// auditCompaction records the requests that give a replica new work, and not those that only ask
// how far it is.
func (b *Broker) auditCompaction(_ context.Context, req *protocol.CompactRecordsRequest) outcome {
	e := audit.New("compact", audit.Topic, req.Topic)
	return func(resp kmsg.Response) []audit.Entry {
		for _, p := range resp.(*protocol.CompactRecordsResponse).Partitions {
			if p.Changed {
				e.Add(partitionName(e.Topic, p.Partition), nil, audit.Value(p.Offset))
			}
		}
		return appendChanged(nil, e)
	}
}

func (b *Broker) auditMove(_ context.Context, req *kmsg.AlterReplicaLogDirsRequest) outcome {
	moves := map[string]audit.Change{}
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			for _, id := range t.Partitions {
				if part, err := b.Replicas.GetByName(t.Topic, id); err == nil {
					// A move to the directory that has the replica cancels another move.
					name := partitionName(t.Topic, id)
					moves[name] = audit.Change{Name: name, Old: new(filepath.Dir(part.Path())), New: new(d.Dir)}
				}
			}
		}
	}
	return func(resp kmsg.Response) (entries []audit.Entry) {
		for _, t := range resp.(*kmsg.AlterReplicaLogDirsResponse).Topics {
			e := audit.New("move", audit.Topic, t.Topic)
			for _, p := range t.Partitions {
				if c, ok := moves[partitionName(t.Topic, p.Partition)]; ok && p.ErrorCode == 0 {
					e.Changes = append(e.Changes, c)
				}
			}
			entries = appendChanged(entries, e)
		}
		return entries
	}
}

// auditAbort records the abort of a transaction by `ottla txn abort`.
func (b *Broker) auditAbort(_ context.Context, req *kmsg.InitProducerIDRequest) outcome {
	if req.TransactionalID == nil || !protocol.IsAdministrative(&req.UnknownTags) {
		return nil
	}
	e := audit.New("abort", audit.Transaction, *req.TransactionalID)
	return func(resp kmsg.Response) []audit.Entry {
		if resp.(*kmsg.InitProducerIDResponse).ErrorCode != 0 { // the tool repeats it until the abort is complete
			return nil
		}
		return []audit.Entry{e}
	}
}

// auditMarkers records the end of a hanging transaction, whose marker no coordinator has sent.
func (b *Broker) auditMarkers(ctx context.Context, req *kmsg.WriteTxnMarkersRequest) outcome {
	id := auth.From(ctx).ClientID
	isCoordinators := protocol.IsNodeClientID(id) || strings.HasSuffix(id, "-txn-marker-sender") // the second is Apache Kafka's
	if isCoordinators && b.authorizer.AllowsCluster(auth.Quietly(ctx), auth.ClusterAction) {
		return nil
	}
	actions := each(req.Markers, func(m kmsg.WriteTxnMarkersRequestMarker) string {
		if m.Committed {
			return "commit-transaction"
		}
		return "abort-transaction"
	})
	return func(resp kmsg.Response) (entries []audit.Entry) {
		for i, m := range resp.(*kmsg.WriteTxnMarkersResponse).Markers {
			for _, t := range m.Topics {
				e := audit.New(actions[i], audit.Topic, t.Topic)
				for _, p := range t.Partitions {
					if p.ErrorCode == 0 || p.ErrorCode == kerr.RequestTimedOut.Code {
						e.Add(partitionName(t.Topic, p.Partition), new(fmt.Sprint("producer ", m.ProducerID)), nil)
						e.Unconfirmed = e.Unconfirmed || p.ErrorCode != 0
					}
				}
				entries = appendChanged(entries, e)
			}
		}
		return entries
	}
}

func (b *Broker) auditTable(ctx context.Context, req *protocol.AlterTableRequest) outcome {
	if req.ValidateOnly {
		return nil
	}
	e, before := audit.New(string(req.Op), audit.Table, req.Spec.Name), b.view.Image().Table(req.Spec.Name)
	if e.Topic = req.Spec.Topic; req.Op == protocol.CreateTable {
		before = nil
	} else if before != nil {
		e.Topic = before.Spec.Topic
	}
	if req.Remedy != "" {
		e.Add("remedy", nil, audit.Value(req.Remedy))
	}
	// The broker repeats a request during an election. If its first attempt has ended a table or a
	// rebuild, the controller refuses the second.
	mayBeRefusedOnceDone := before != nil && (req.Op == protocol.DeleteTable || req.Op == protocol.CancelRebuild && before.IsRebuilding()) &&
		b.Tables.MayChange(auth.Quietly(ctx), req.Spec.Name)
	return func(answer kmsg.Response) []audit.Entry {
		resp := answer.(*protocol.AlterTableResponse)
		switch {
		case resp.ErrorCode == kerr.RequestTimedOut.Code, resp.ErrorCode == kerr.NotController.Code, resp.ErrorCode != 0 && mayBeRefusedOnceDone:
			e.Unconfirmed = true
		case resp.ErrorCode != 0:
			return nil
		case e.Action == string(protocol.DeleteTable):
			e.Compare(tableFields(&resp.Table), nil, nil)
		case before != nil && before.Version == resp.Table.Version:
			return nil
		default:
			e.Compare(tableFields(before), tableFields(&resp.Table), nil)
		}
		return []audit.Entry{e}
	}
}

func tableFields(t *protocol.Table) map[string]string {
	if t == nil {
		return nil
	}
	fields := audit.Fields(t.Spec)
	if delete(fields, "name"); t.IsPaused() {
		fields["pause"] = string(t.Pause.Cause)
	}
	return fields
}
