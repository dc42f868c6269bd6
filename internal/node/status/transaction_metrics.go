package status

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	txnOpen   = prometheus.NewDesc("ottla_transactions_open", "Transactions that are open, of those that this broker coordinates.", nil, nil)
	txnEnding = prometheus.NewDesc("ottla_transactions_ending",
		"Transactions that are committed or aborted while the markers are still being written to their partitions.", nil, nil)
	txnOldest = prometheus.NewDesc("ottla_transaction_oldest_seconds",
		"Age of the oldest transaction that is open or ending, of those that this broker coordinates; 0 if there is none.", nil, nil)
	txnEnded = prometheus.NewDesc("ottla_transactions_total",
		"Transactions that have ended: commit and abort by their clients, timeout after transaction.timeout.ms, fence as a new producer came, "+
			"resume if this broker took over the writing of their markers from another.", []string{"by"}, nil)
)

// collectTransactions computes the metrics of transactions.
func (s source) collectTransactions(metrics chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), groupsWait)
	defer cancel()
	status, oldest := s.Transactions.Survey(ctx), 0.0
	if status.OldestMs > 0 {
		oldest = max(time.Since(time.UnixMilli(status.OldestMs)).Seconds(), 0)
	}
	metrics <- prometheus.MustNewConstMetric(txnOpen, prometheus.GaugeValue, float64(status.Open))
	metrics <- prometheus.MustNewConstMetric(txnEnding, prometheus.GaugeValue, float64(status.Ending))
	metrics <- prometheus.MustNewConstMetric(txnOldest, prometheus.GaugeValue, oldest)
	for by, n := range s.Transactions.Ended() {
		metrics <- prometheus.MustNewConstMetric(txnEnded, prometheus.CounterValue, float64(n), by)
	}
}
