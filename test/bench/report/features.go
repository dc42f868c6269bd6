package report

// The sections of this file compare single features with Apache Kafka, for [Details].

// groups shows what consumer groups cost beside Apache Kafka. No bound is set for them.
func (d *writer) groups() {
	d.printf("## Consumer groups\n\nBy `test/bench/load`, whose members speak the protocols themselves and consume no records.\n\n")
	commit := [][2]string{{"commits_s", "commits/s"}, {"p50_ms", "p50, ms"}, {"p99_ms", "p99, ms"}, {"broker_cpu_us_per_commit", "CPU, µs a commit, heartbeats included"}, {"formed_rss_mb", "memory, MB"}}
	rebalance := [][2]string{{"stable_s", "until all is owned for good, s"}, {"unowned_max_s", "a partition without an owner, at most, s"}, {"broker_cpu_s", "CPU, s"}}
	d.compare([]comparison{
		{"commit-classic", "4,000 members in 1,000 groups commit every second, classic", commit},
		{"commit-consumer", "the same, KIP-848", commit},
		{"rebalance-classic/start", "500 members join at once, classic", rebalance},
		{"rebalance-consumer/start", "the same, KIP-848", rebalance},
		{"rebalance-classic/rolling", "500 members restart one after the other, classic", rebalance},
		{"rebalance-consumer/rolling", "the same, KIP-848", rebalance},
	})
}

func (d *writer) transactions() {
	d.printf("## Transactions\n\nFour producers write one batch after the other, each in a transaction of its own (KIP-890), and wait for the commit. Beside that, the same batches\n" +
		"without transactions. Records have 100 bytes.\n\n")
	figures := [][2]string{{"commits_s", "batches/s"}, {"p50_ms", "p50, ms"}, {"p99_ms", "p99, ms"}, {"broker_cpu_us_per_record", "CPU, µs/record"}}
	d.compare([]comparison{
		{"transactions/1000", "1,000 records a transaction", figures},
		{"transactions/1000-plain", "1,000 records a batch, without transactions", figures},
		{"transactions/1", "one record a transaction", figures},
		{"transactions/1-plain", "one record a batch, without transactions", figures},
	})
}

func (d *writer) queues() {
	d.printf("## Queues\n\nA share group of 1,000 consumers reads one partition. Each acquires ten records of 100 bytes, accepts them, and waits for the answer. 10,000 may be in flight.\n" +
		"That is five times the members that Apache Kafka allows by default, so the figures say nothing about smaller groups.\n\n")
	cpu := [2]string{"broker_cpu_us_per_record", cpuPerRecord}
	backlog := [][2]string{{"records_s", "records/s"}, cpu, {"in_flight_most", "most records held at once"}}
	d.compare([]comparison{
		{"queue/backlog", "a backlog", backlog},
		{"queue/working", "the same, each batch held for 250 ms", backlog},
		{"queue/steady", "10,000 records a second, from produce to acknowledge", [][2]string{{"p50_ms", "p50, ms"}, {"p99_ms", "p99, ms"}, cpu}},
	})
}

func (d *writer) tls() {
	d.printf("## TLS\n\nTLS 1.3 with AES-128-GCM, X25519 and a certificate of P-256. No session is resumed. The client shares the processors with the broker, and encrypts as much.\n\n")
	figures := [][2]string{{"mb_s", throughput}, {"broker_cpu_s_per_gb", cpuPerGB}}
	d.compare([]comparison{
		{"tls", "produce, 4 connections", figures},
		{"tls/fetch", "fetch, 4 connections", figures},
		{"tls/conns", "5,000 connections", [][2]string{{"opens_s", "handshakes/s"}, {"broker_cpu_s", "CPU, s"}, {"rss_mb", "memory of the broker, MB"}}},
	})
}

func (d *writer) compaction() {
	d.printf("## Compaction\n\nA partition of records of 1 kB with some thousand keys, in segments of 64 MiB, is compacted at once. Then another one is, while others write a steady 50 MB/s.\n\n")
	d.compare([]comparison{
		{"compaction", "compaction alone", [][2]string{{"mb_s", "MB/s"}, {"broker_cpu_s_per_gb", "CPU, s/GB"}, {"rss_peak_mb", "peak memory, MB"}}},
		{"compaction/steady", "50 MB/s meanwhile", [][2]string{{"p50_ms", "p50, ms"}, {"p99_ms", "p99, ms"}, {"p999_ms", "p99.9, ms"}}},
		{"steady", "50 MB/s without it", [][2]string{{"p50_ms", "p50, ms"}, {"p99_ms", "p99, ms"}, {"p999_ms", "p99.9, ms"}}},
	})
}

func (d *writer) cold() {
	d.printf("## Reading the past\n\nOne consumer tails 1,000 records of 100 bytes a second. Another one reads 4 GiB that are not in memory, 200 MB a second.\n\n")
	figures := [][2]string{{"e2e_p50_ms", "p50, ms"}, {"e2e_p99_ms", "p99, ms"}, {"e2e_p999_ms", "p99.9, ms"}}
	d.compare([]comparison{{"cold/alone", "end to end, alone", figures}, {"cold", "while the other one reads", figures}})
}

// powerFailure shows how long the start after a power failure takes.
func (d *writer) powerFailure() {
	d.printf("## The start after a power failure\n\nThe power of a volume with ext4 is cut while it is saturated with keyed records for 1,000 partitions.\n\n")
	var rows [][]string
	for _, b := range parties {
		if took := d.rs.Stat(b.broker, "power/restart", "first_produce_s"); took.N > 0 {
			rows = append(rows, []string{b.name, took.String(), d.rs.Stat(b.broker, "power/journal", "journal_mb").String()})
		}
	}
	d.table([]string{"", first, "journal file, MB"}, rows)
}
