package admin

import (
	"context"
	"slices"
	"sync"

	"ottla/internal/protocol"
)

// A Disk says who has used the disk of a log directory during the last ten seconds. Directories on
// one device have the same figures.
type Disk struct {
	Broker    int32      `json:"broker"`
	Path      string     `json:"path"`
	Congested float64    `json:"congested" doc:"part of the time, from 0 to 1, in which clients waited for their turn"`
	Users     []DiskUser `json:"users" doc:"the heaviest first"`
	Forecast
}

// A Forecast says when the file system of a log directory will be full, at the rates of the last
// hour and with the retention of its topics.
type Forecast struct {
	Outlook       string `json:"outlook" doc:"filling; stable: it lasts for over a year; unknown, as in a broker's first ten minutes"`
	FullInSeconds *int64 `json:"full_in_seconds" doc:"null unless it is filling"`
}

// The values of [Forecast].Outlook.
const (
	Filling        = "filling"
	Stable         = "stable"
	UnknownOutlook = "unknown"
)

// forecastOf converts the field FullInSeconds of a response.
func forecastOf(seconds int64) Forecast {
	switch {
	case seconds > 0:
		return Forecast{Filling, &seconds}
	case seconds < 0:
		return Forecast{Outlook: Stable}
	}
	return Forecast{Outlook: UnknownOutlook}
}

// addForecasts fills in those of the log directories of the brokers that are up.
func (c *Cluster) addForecasts(ctx context.Context, brokers []Broker) {
	var asking sync.WaitGroup
	for _, b := range brokers {
		if b.UptimeSeconds < 0 || len(b.Dirs) == 0 { // it has not responded, or runs Apache Kafka
			continue
		}
		asking.Go(func() {
			for _, d := range c.disksOf(ctx, b.ID) {
				if i := slices.IndexFunc(b.Dirs, func(dir LogDir) bool { return dir.Path == d.Path && dir.Error == "" }); i >= 0 {
					b.Dirs[i].Forecast = d.Forecast
				}
			}
		})
	}
	asking.Wait()
}

// A DiskUser is a class of work at a disk.
type DiskUser struct {
	Class          string `json:"class" doc:"as in the metric ottla_disk_io_bytes_total"`
	BytesPerSecond int64  `json:"bytes_per_second"`
}

// Disks returns the disks of all brokers that report them, ordered by broker. Apache Kafka's do
// not.
func (c *Cluster) Disks(ctx context.Context) ([]Disk, error) {
	m, err := c.admin.BrokerMetadata(ctx)
	if err != nil {
		return nil, Failed("fetch metadata", err, "", "")
	}
	ids := m.Brokers.NodeIDs()
	found := make([][]Disk, len(ids))
	var asking sync.WaitGroup
	for i, id := range ids {
		asking.Go(func() { found[i] = c.disksOf(ctx, id) })
	}
	asking.Wait()
	return append([]Disk{}, slices.Concat(found...)...), nil
}

// disksOf returns the disks of one broker; none if it does not tell.
func (c *Cluster) disksOf(ctx context.Context, id int32) (disks []Disk) {
	ctx, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	resp, err := c.client.Broker(int(id)).RetriableRequest(ctx, new(protocol.DescribeDisksRequest))
	if err != nil {
		return nil
	}
	for _, d := range resp.(*protocol.DescribeDisksResponse).Disks {
		users := make([]DiskUser, len(d.Users))
		for i, u := range d.Users {
			users[i] = DiskUser(u)
		}
		disks = append(disks, Disk{Broker: id, Path: d.Path, Congested: float64(d.CongestedPermille) / 1000, Users: users, Forecast: forecastOf(d.FullInSeconds)})
	}
	return disks
}
