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
		disks = append(disks, Disk{Broker: id, Path: d.Path, Congested: float64(d.CongestedPermille) / 1000, Users: users})
	}
	return disks
}
