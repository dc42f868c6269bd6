package report

// The limits of a network volume, a second: the baseline of Amazon's gp3. Three nodes each have a
// slower one.
const (
	VolumeRequests = 3000
	VolumeMBs      = 125
	SlowVolumeMBs  = 40
)

// DaySegmentMiB is the size of the segments of heavy work. It is the nearest to the default of 1
// GiB at which each partition has a sealed one to upload or compact.
const DaySegmentMiB = 64

// IdleCompilers is the share of a core below which a JVM's compiler threads count as idle.
const IdleCompilers = 0.05

// heavyWork is what runs beside the small producer on one node.
var heavyWork = []load{
	{"nothing", "day-xfs/alone"}, {"a log shipper", "day-xfs/shipper"}, {"consumers of old records", "day-xfs/readers"},
	{"a backfill", "day-xfs/backfill"}, {"uploads to tiered storage", "day-xfs/uploads"}, {"compaction", "day-xfs/compaction"},
}

// The loads of small batches on one node.
var (
	manyPartitions = load{"keyed records at 5 MB/s for 1,000 partitions", "day-xfs/keyed/1000"}
	oneProducer    = load{"one producer with five batches of 16 kB in flight", "day-xfs/one-producer"}
)

// volume shows the workloads on network volumes.
func (d *writer) volume() {
	d.printf("## On a network volume\n\n"+
		"The volume is a model of a cloud's, with XFS. Each request takes 1 ms. Reads and writes share %s requests and %d MB a second, in the order of their arrival.\n\n",
		short(VolumeRequests), VolumeMBs)
	d.besideHeavyWork()
	d.printf("### Small batches\n\nOne node. The single producer has the Java client's window, and writes to one partition. It waits for the volume with each batch, unless the broker does not sync.\n\n")
	d.compare([]comparison{
		{manyPartitions.workload, manyPartitions.label, [][2]string{p50, p99, {"disk_writes_s", "disk writes/s"}}},
		{oneProducer.workload, oneProducer.label, [][2]string{{"mb_s", "MB/s"}}},
	})
	d.besideJob()
}

func (d *writer) besideHeavyWork() {
	d.printf("### A small producer beside heavy work\n\n"+
		"The small producer writes 1,000 keyed records a second to 50 partitions of one node for 6 s, and a group consumes them. The last column is the share of the volume's throughput that was used.\n\n"+
		"The log shipper writes 80 MB/s with `acks=1`. The backfill writes batches of 500 kB at full speed. Old records are not in the page cache, and segments have %d MiB.\n"+
		"Apache Kafka has no figure from the backfill on, since it would finish that in the page cache.\n\n", DaySegmentMiB)
	figures := [][2]string{p50, p99, {"e2e_p99_ms", "p99 to the consumer, ms"}, {"volume_share", "volume"}}
	d.byParty("beside", heavyWork, figures...)
	evictions := func(workload string) Stat { return d.rs.Stat(Ottla, workload+"/evictions", "evictions") }
	d.printf("The next table is of three nodes with three replicas. So that the cores keep some idle time, each volume has %d MB/s and the small producer writes 200 records a second. In the catch-up, one node has lost the backfill and copies it again.\n\n", SlowVolumeMBs)
	d.byParty("beside", []load{{"nothing", "day-replicated/alone"}, {"a backfill", "day-replicated/backfill"}, {"a catch-up", "day-replicated/catch-up"}}, figures...)
	d.printf("[Evictions of followers and demotions of brokers](sick-brokers.md): %s by the end of the backfill, and %s by the end of the catch-up.\n\n",
		evictions("day-replicated"), evictions("day-replicated/catch-up"))
}

func (d *writer) besideJob() {
	d.printf("### Beside a batch job\n\nProducers write 20 MB/s to one node for 20 s. [The job](../howto/batch-jobs.md) compresses files with gzip on all cores, writes to the same volume, and syncs its output.\n\n")
	var rows [][]string
	for _, l := range []load{{"no job", "beside/alone"}, {"the job under `ottla beside`", "beside"}, {"the job on its own", "beside/plain"}} {
		stat := func(metric string) Stat { return d.rs.Stat(Ottla, l.workload, metric) }
		if busy := stat("machine_busy"); busy.N > 0 {
			rows = append(rows, []string{l.label, busy.times(100).String(), stat("p50_ms").String(), stat("p99_ms").String(), stat("max_ms").String()})
		}
	}
	d.table([]string{"", "machine busy, %", p50[1], p99[1], "max, ms"}, rows)
}
