package charts

import (
	"context"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/observe/history"
	"ottla/internal/protocol"
)

// peerInterval is how often a broker asks one other broker for the uses of topics.
const peerInterval = 30 * time.Second

// followPeers copies the uses of topics from the other brokers in turn, until ctx ends. Readers ask
// all brokers anyway. The copies are for a broker that is removed or loses its disk: without them,
// a topic that only this broker has served would look unused.
func (r *Recorder) followPeers(ctx context.Context) {
	// Brokers begin at different peers, so that a use spreads in a few rounds.
	for turn := int(r.o.View.NodeID); sleep.For(ctx, peerInterval) == nil; turn++ {
		img := r.o.View.Image()
		var peers []int32
		for b := range img.Brokers() {
			if b.ID != r.o.View.NodeID && !b.Fenced {
				peers = append(peers, b.ID)
			}
		}
		if len(peers) > 0 && img.AtLatestLevel() {
			r.copyUses(ctx, peers[turn%len(peers)])
		}
	}
}

func (r *Recorder) copyUses(ctx context.Context, peer int32) {
	answer, err := r.o.Peers.CallBroker(ctx, peer, "topic use", new(protocol.DescribeTopicUseRequest))
	if err != nil {
		r.o.Logger.Debug("a broker has not reported the use of topics", "brokerId", peer, "error", err)
		return
	}
	resp, now := answer.(*protocol.DescribeTopicUseResponse), time.Now()
	if now.Sub(time.UnixMilli(resp.NowMs)).Abs() > history.MaxClockError { // either has misdated its uses
		r.Uses.MissedUntil(now.UnixMilli())
		return
	}
	r.Uses.MissedUntil(resp.BlindMs)
	for _, t := range resp.Topics {
		r.Uses.Merge(now, t.TopicID, history.Use{Since: t.SinceMs, Written: t.WrittenMs, Read: t.ReadMs})
	}
}
