package replica

import (
	"ottla/internal/protocol"
	"ottla/internal/replica/fetcher"
	"ottla/internal/storage"
)

// txnsBefore returns what the follower of a mirrored partition has to take over, if its log has the
// offsets from start up to end. See [storage.Producers.TxnsBefore].
func (v *view) txnsBefore(start, end int64) (txns []protocol.OpenTxn) {
	if !v.mirrored.IsReadOnly() {
		return nil
	}
	for _, s := range v.log.Producers().TxnsBefore(start, end) {
		txns = append(txns, protocol.OpenTxn{ProducerID: s.ProducerID, ProducerEpoch: s.ProducerEpoch, FirstOffset: s.CurrentTxnStartOffset})
	}
	return txns
}

// inheritTxns takes over the transactions in a response of the leader of an epoch, before its
// batches are appended. told is what the leader was told of the log. Errors are those of
// AppendAsFollower.
func (p *Partition) inheritTxns(epoch int32, told fetcher.Position, txns []protocol.OpenTxn) error {
	if len(txns) == 0 {
		return nil
	}
	p.following <- struct{}{}
	defer func() { <-p.following }()
	log, err := p.follower(epoch)
	if err != nil || !stillEnds(log, told) {
		return err
	}
	open := make([]storage.ProducerState, len(txns))
	for i, t := range txns {
		open[i] = storage.ProducerState{ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, CurrentTxnStartOffset: t.FirstOffset}
	}
	return log.InheritTxns(open)
}
