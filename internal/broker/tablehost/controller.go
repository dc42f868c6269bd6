package tablehost

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/controller/client"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/table"
)

// applyTimeout bounds the wait until this broker has applied its own change.
const applyTimeout = 2 * time.Second

// controller implements [table.Controller].
type controller struct{ o *Options }

func (c controller) Pointer(ctx context.Context, t *table.Definition) (string, error) {
	if err := c.o.Barrier(ctx); err != nil {
		return "", fmt.Errorf("confirm the pointer of table %s: %w", t.Spec.Name, err)
	}
	current := c.o.View.Image().Table(t.Spec.Name)
	if current == nil || current.ID != t.ID {
		return "", table.ErrConflict
	}
	return current.Pointer, nil
}

func (c controller) Swap(ctx context.Context, t *table.Definition, old, next string) error {
	req := &protocol.WriteTableRequest{Op: protocol.SwapPointer, Table: *t, OldPointer: old}
	req.Table.Pointer = next
	return c.writeOnce(ctx, req)
}

func (c controller) Pause(ctx context.Context, t *table.Definition, p table.Pause) error {
	req := &protocol.WriteTableRequest{Op: protocol.PauseTable, Table: *t}
	p.Message = shorten(p.Message)
	req.Table.Pause = p
	return c.writeOnce(ctx, req)
}

func (c controller) MarkCompacted(ctx context.Context, t *table.Definition, compacted protocol.TableCompacted) error {
	if !c.o.View.Image().AtLatestLevel() {
		return nil
	}
	req := &protocol.WriteTableRequest{Op: protocol.MarkCompacted, Table: *t}
	req.Table.Compacted = compacted
	return c.writeOnce(ctx, req)
}

// writeOnce makes one attempt. A second one could report a conflict for a change that the first
// has made, and the writer would take committed files for garbage.
func (c controller) writeOnce(ctx context.Context, req *protocol.WriteTableRequest) error {
	_, err := c.write(ctx, req, func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		return c.o.Controllers.Attempt(ctx, purpose, req)
	})
	if code := errcode.Of(err); code == kerr.InvalidUpdateVersion.Code || code == kerr.ResourceNotFound.Code {
		return table.ErrConflict
	}
	return err
}

// write sends a change as this node, and waits briefly until this broker has applied it.
func (c controller) write(ctx context.Context, req *protocol.WriteTableRequest, send client.Call) (protocol.Table, error) {
	req.BrokerID, req.BrokerEpoch = c.o.View.NodeID, c.o.BrokerEpoch()
	answer, err := send(auth.AsNode(ctx), req)
	if err != nil {
		return protocol.Table{}, err
	}
	resp := answer.(*protocol.WriteTableResponse)
	if refusal := kerr.TypedErrorForCode(resp.ErrorCode); refusal != nil {
		return protocol.Table{}, errcode.New(refusal, "%s", cmp.Or(resp.ErrorMessage, refusal.Description))
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	_ = c.o.View.Await(ctx, func(img *metadata.Image) bool { return img.Offset >= resp.Offset }) // it is committed either way
	return resp.Table, nil
}

// shorten cuts a message to [protocol.MaxTableMessage] bytes of valid UTF-8.
func shorten(message string) string {
	return strings.ToValidUTF8(message[:min(len(message), protocol.MaxTableMessage)], "")
}
