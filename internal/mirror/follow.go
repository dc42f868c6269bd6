package mirror

import (
	"context"
	"hash/fnv"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth/acl"
	"ottla/internal/base/sleep"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/mirrorscope"
)

// A follower copies all that is not records. One broker follows the topics and the ACLs. Each
// follows the offsets of the groups that it coordinates.
type follower struct {
	*connection
	selector selector
	turn     chan struct{} // held for a pass
	notes    notes

	renewedAt time.Time // when unchanged offsets were last committed again
	keptAt    time.Time // when keepOffsets last began; only run uses it
	// The source's ACLs that were last reported, and this cluster's as of before that.
	reportedACLs []protocol.SourceACL
	ownACLs      *acl.Set
}

func newFollower(c *connection) *follower {
	return &follower{connection: c, selector: newSelector(&c.mirror.MirrorSpec), turn: make(chan struct{}, 1), notes: notes{described: map[string]describedTopic{}}}
}

func (f *follower) run() {
	for {
		if img := f.link.image.Load(); isInService(img, f.o.View.NodeID) {
			followed := f.mirror.State == protocol.Mirroring && f.source != nil && len(f.pass(f.ctx, f.isResponsible(img), false).Problems) == 0
			f.failures.note("group offsets are not renewed", f.keepOffsets(f.ctx, followed))
		}
		if sleep.For(f.ctx, f.interval()) != nil {
			return
		}
	}
}

func isInService(img *metadata.Image, broker int32) bool {
	b := img.Broker(broker)
	return b != nil && !b.Fenced
}

// isResponsible reports whether this broker follows the topics and the ACLs. Two may for a moment,
// which does no harm.
func (f *follower) isResponsible(img *metadata.Image) bool {
	brokers := slices.Collect(img.UnfencedBrokers())
	h := fnv.New32a()
	h.Write([]byte(f.mirror.Name))
	return brokers[h.Sum32()%uint32(len(brokers))].ID == f.o.View.NodeID
}

// pass follows the source once. Without everything it only follows the offsets. final says
// that a promotion follows.
func (f *follower) pass(ctx context.Context, everything, final bool) *protocol.SyncMirrorResponse {
	done := new(protocol.SyncMirrorResponse)
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
	case <-ctx.Done():
		done.Problems = []string{sentence("an earlier sync has not ended", ctx.Err())}
		return done
	}
	// ACLs come first, and are for the same topics. So no topic appears here before its denials.
	all := sync.OnceValues(func() (*survey, error) { return f.source.survey(ctx, nil) })
	withTopics := func(follow func(context.Context, *survey) error) func(context.Context) error {
		return func(ctx context.Context) error {
			found, err := all()
			if err != nil {
				return err
			}
			return follow(ctx, found)
		}
	}
	for _, part := range []struct {
		failed string
		due    bool
		follow func(context.Context) error
	}{
		{"ACLs do not follow the source", everything && f.mirror.ACLs, withTopics(f.followACLs)},
		{"topics or their settings do not follow the source", everything, withTopics(f.followTopics)},
		{startsDoNotFollow, final, f.watcher.followFinalStarts},
		{"group offsets do not follow the source", f.mirror.Offsets, func(ctx context.Context) error { return f.followOffsets(ctx, final, done) }},
	} {
		var err error
		if part.due {
			err = part.follow(ctx)
		}
		if f.failures.note(part.failed, err); err != nil {
			done.Problems = append(done.Problems, sentence(part.failed, err))
		}
	}
	if !everything { // another broker has newer notes
		f.notes.published.Store(nil)
		return done
	}
	if f.mirror.Offsets && !final && done.Problems == nil {
		f.checkGroups(ctx)
	}
	f.publishNotes()
	return done
}

// Sync follows a mirror's source now. Package errcode knows its errors.
func (s *Service) Sync(ctx context.Context, req *protocol.SyncMirrorRequest) (*protocol.SyncMirrorResponse, error) {
	c, err := s.connection(ctx, req.Mirror)
	if err != nil {
		return nil, err
	}
	if c.mirror.State != protocol.Mirroring {
		return nil, errcode.New(kerr.InvalidRequest, "mirror %s is %s", req.Mirror, c.mirror.State)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	return c.follower.pass(ctx, true, req.Final), nil
}

// A selector says which topics of the source a mirror takes.
type selector struct{ selects func(topic string) bool }

func newSelector(spec *protocol.MirrorSpec) selector { return selector{mirrorscope.Topics(spec)} }

// has reports whether a topic here is one of the mirror's.
func (c *connection) has(topic *metadata.Topic) bool {
	return topic != nil && topic.Mirrored() != nil && topic.Mirrored().Mirror == c.mirror.Name
}
