package main

const backgroundFile = "internal/storage/background.go"

// healthMutants stop the loop of each duty, or make health wrong about work that stands still. A
// stopped loop fails its script whether health reports it or not: the alarm is missing, or never
// clears.
var healthMutants = []mutant{
	{
		name: "markers count as lag", file: "internal/storage/backlog.go",
		old:    "c.add(&h, !aborted && !h.Attributes.Control())",
		new:    "c.add(&h, !aborted)",
		script: "groups-without-alarm.txt",
	},
	{
		name: "the loop of commits stops", file: "internal/storage/commit.go",
		old:    "for again := true; again && ctx.Err() == nil; {",
		new:    "for again := false; again && ctx.Err() == nil; {",
		script: "stalled-commit.txt",
	},
	{
		name: "the loop of disk reads stops", file: "internal/storage/segment/load.go",
		old:    "	p.log.Prefetch(from, n)",
		new:    "	<-make(chan int)",
		script: "stalled-disk-read.txt",
	},
	{
		name: "the loop of remote reads stops", file: "internal/tiered/reader.go",
		old:    "p, err := r.download(ctx, c, i)",
		new:    "<-ctx.Done()\n\t\tp, err := r.download(ctx, c, i)",
		script: "stalled-remote-read.txt",
	},
	{
		name: "the loop of transaction markers stops", file: "internal/coordinator/markers.go",
		old:    "markers = t.unfinished(markers)",
		new:    "markers = nil",
		script: "stalled-markers.txt",
	},
	{
		name: "the loop of replication stops", file: "internal/replica/fetchers.go",
		old:    "source.fetcher.Run(f.set.stopped)",
		new:    "<-f.set.stopped.Done()",
		script: "stalled-replication.txt",
	},
	{
		name: "the loop of repairs stops", file: "internal/replica/repair/repair.go",
		old:    "for pause := minPause; ctx.Err() == nil;",
		new:    "for pause := minPause; false;",
		script: "stalled-repair.txt",
	},
	{
		name: "the loop of flushes stops", file: backgroundFile,
		old:    "d.flusher.run(ctx)",
		new:    "",
		script: "stalled-flush.txt",
	},
	{
		name: "the loop of retention stops", file: backgroundFile,
		old:    "repeat(ctx, d.o.RetentionInterval, &d.tasks.retention, d.retain)",
		new:    "",
		script: "stalled-retention.txt",
	},
	{
		name: "the loop of compaction stops", file: backgroundFile,
		old:    "d.compact(ctx)",
		new:    "",
		script: "stalled-compaction.txt",
	},
	{
		name: "the loop of uploads stops", file: "internal/tiered/tier.go",
		old:    "for ; ctx.Err() == nil; t.wait(ctx) {",
		new:    "for ; ctx.Err() == nil; <-ctx.Done() {",
		script: "stalled-upload.txt",
	},
	{
		name: "the loop of dead letters stops", file: "internal/queue/partition.go",
		old:    "p.set.wait.Go(p.archive)",
		new:    "",
		script: "stalled-dead-letters.txt",
	},
	{
		name: "the loop of a mirror stops", file: "internal/mirror/lane.go",
		old:    "l.fetcher.Run(ctx)",
		new:    "<-ctx.Done()",
		script: "stalled-mirror.txt",
	},
	{
		name: "the loop of a table stops", file: "internal/table/writer/runner.go",
		old:    "if sleep.For(ctx, r.delay(began, err)) != nil {",
		new:    "if <-ctx.Done(); sleep.For(ctx, r.delay(began, err)) != nil {",
		script: "stalled-table.txt",
	},
	{
		// Health sees a loop that runs. Only the files show that it does nothing.
		name: "compaction finds no log that is due", file: "internal/storage/compact.go",
		old:    "due := d.due(resting)",
		new:    "due := d.due(resting)[:0]",
		script: "no-stall-without-fault.txt",
	},
	{
		name: "a leader that cannot open its log owes nothing", file: "internal/replica/duties.go",
		old:    "add(p.openingDue(v))",
		new:    "",
		script: "stalled-opening.txt",
	},
	{
		name: "a follower that cannot be opened owes nothing", file: "internal/replica/duties.go",
		old:    "if err := p.OpenFailure(); err != nil {",
		new:    "if err := p.OpenFailure(); err != nil && p.isNamedLeader() {",
		script: "stalled-opening-follower.txt",
	},
	{
		name: "a replica that is being added is under-replication", file: "internal/metadata/topic.go",
		old:    " && !slices.Contains(adding, id)",
		new:    "",
		script: "moves-without-alarm.txt",
	},
	{
		name: "a topic that cannot be created is only refused", file: "internal/broker/autocreate/autocreate.go",
		old:    "a.noteRefusal(topics, &results[i])",
		new:    "_ = i",
		script: "topic-not-created.txt",
	},
	{
		name: "health takes each look for progress", file: "internal/base/duty/watch.go",
		old:    "if !known || work.Progress != s.Progress",
		new:    "if true || work.Progress != s.Progress",
		script: "stalled-compaction.txt",
	},
	{
		name: "health lets a client wait as long as background work", file: "internal/base/duty/duty.go",
		old:    "if s.Awaited || s.Err != nil {",
		new:    "if s.Err != nil {",
		script: "stalled-disk-read.txt",
	},
	{
		name: "health takes slow work for stalled", file: "internal/base/duty/watch.go",
		old:    "work.Progress != s.Progress || work.Queued || s.Queued {",
		new:    "false {",
		script: "no-stall-without-fault.txt",
	},
}
