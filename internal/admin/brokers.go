package admin

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Broker is a broker as `broker list` prints it.
type Broker struct {
	ID         int32    `json:"id"`
	Host       string   `json:"host"`
	Port       int32    `json:"port"`
	Rack       string   `json:"rack" doc:"empty if none"`
	State      string   `json:"state" doc:"up; fenced: the controller keeps it out of service; silent: it does not respond"`
	Controller bool     `json:"controller" doc:"it is the active controller"`
	Leaders    int      `json:"leaders" doc:"partitions that it leads"`
	Replicas   int      `json:"replicas"`
	OutOfSync  int      `json:"out_of_sync" doc:"its replicas that are out of sync, and are not being added"`
	Lag        int64    `json:"lag" doc:"largest lag of its replicas, in records; -1 if unknown"`
	Bytes      int64    `json:"bytes" doc:"size of its logs; -1 if unknown"`
	FreeBytes  int64    `json:"free_bytes" doc:"space left in its log directories; -1 if unknown"`
	Dirs       []LogDir `json:"log_dirs"`

	Version       string `json:"version" doc:"its release of ottla; empty if unknown, as of Apache Kafka"`
	UptimeSeconds int64  `json:"uptime_seconds" doc:"since its process started; -1 if unknown"`

	MemoryBytes      int64 `json:"memory_bytes" doc:"that its process holds, without the page cache; -1 if unknown"`
	MemoryLimitBytes int64 `json:"memory_limit_bytes" doc:"ottla.memory.limit, or else the limit of its container or machine; -1 if unknown"`
}

// Cordoned reports whether the broker is known to have cordoned all its log directories.
func (b Broker) Cordoned() bool {
	return len(b.Dirs) > 0 && !slices.ContainsFunc(b.Dirs, func(d LogDir) bool { return !d.Cordoned })
}

// A LogDir is a log directory of a broker.
type LogDir struct {
	Path       string `json:"path"`
	Error      string `json:"error,omitempty" doc:"Kafka's error name"`
	Partitions int    `json:"partitions"`
	Bytes      int64  `json:"bytes"`
	TotalBytes int64  `json:"total_bytes" doc:"-1 if unknown"`
	FreeBytes  int64  `json:"free_bytes" doc:"-1 if unknown"`
	Cordoned   bool   `json:"cordoned"`
	Forecast
}

// Brokers lists the brokers with what they hold, by id. The sizes of a broker that does not answer
// are unknown.
func (c *Cluster) Brokers(ctx context.Context) ([]Broker, error) {
	m, err := c.admin.Metadata(ctx)
	if err != nil {
		return nil, Failed("fetch metadata", err, "", "")
	}
	said := c.leaders(ctx, m.Brokers.NodeIDs())
	var dirs kadm.DescribedAllLogDirs
	controller := int32(-1)
	if !c.wasDeniedDescribe() {
		dirs, _ = c.admin.DescribeAllLogDirs(ctx, nil) // sizes are an extra
		controller = c.Controller(ctx)
	}
	at := map[int32]int{} // indexes in rows
	var rows []Broker
	add := func(b kadm.BrokerDetail, state string) {
		at[b.NodeID] = len(rows)
		rows = append(rows, Broker{ID: b.NodeID, Host: b.Host, Port: b.Port, Rack: deref(b.Rack), State: state, Controller: b.NodeID == controller,
			Bytes: -1, FreeBytes: -1, Dirs: []LogDir{}, UptimeSeconds: -1, MemoryBytes: -1, MemoryLimitBytes: -1})
	}
	for _, b := range m.Brokers {
		state := "up"
		if said.silent[b.NodeID] {
			state = "silent"
		}
		add(b, state)
	}
	for _, b := range c.fenced(ctx) {
		add(b, "fenced")
	}
	m.Topics.EachPartition(func(d kadm.PartitionDetail) {
		p := said.corrected(d)
		for _, id := range p.Replicas {
			if i, known := at[id]; known {
				rows[i].count(&p)
			}
		}
	})
	c.addProcesses(ctx, rows)
	lags := said.lags()
	for i := range rows {
		b := &rows[i]
		b.addDirs(dirs[b.ID])
		lag, known := lags[b.ID]
		if b.Lag = lag; !known && b.Replicas > b.Leaders {
			b.Lag = -1
		}
	}
	c.addForecasts(ctx, rows)
	slices.SortFunc(rows, func(a, b Broker) int { return int(a.ID) - int(b.ID) })
	return rows, nil
}

// fenced returns the brokers that the controller keeps out of service. Metadata does not
// have them. Kafka's brokers tell since release 4.0 (KIP-1073).
func (c *Cluster) fenced(ctx context.Context) (out []kadm.BrokerDetail) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil
	}
	for _, b := range resp.Brokers {
		if b.IsFenced {
			out = append(out, kadm.BrokerDetail{NodeID: b.NodeID, Host: b.Host, Port: b.Port, Rack: b.Rack})
		}
	}
	return out
}

// count counts a partition of which the broker has a replica.
func (b *Broker) count(p *Partition) {
	b.Replicas++
	if p.Leader == b.ID {
		b.Leaders++
	}
	if slices.Contains(p.OutOfSync(), b.ID) {
		b.OutOfSync++
	}
}

func (b *Broker) addDirs(dirs kadm.DescribedLogDirs) {
	for _, d := range dirs.Sorted() {
		dir := LogDir{Path: d.Dir, TotalBytes: d.TotalBytes, FreeBytes: d.UsableBytes, Cordoned: d.IsCordoned, Bytes: d.Size(), Forecast: forecastOf(0)}
		if d.Err != nil {
			dir.Error = ErrorName(d.Err)
		}
		for _, partitions := range d.Topics {
			dir.Partitions += len(partitions)
		}
		b.Bytes = max(b.Bytes, 0) + dir.Bytes
		if dir.FreeBytes >= 0 {
			b.FreeBytes = max(b.FreeBytes, 0) + dir.FreeBytes
		}
		b.Dirs = append(b.Dirs, dir)
	}
}
