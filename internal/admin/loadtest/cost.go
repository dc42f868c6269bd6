package loadtest

import (
	"math"
	"time"
)

// A TopicCost is what the disks of a topic cost in a month, and what they would cost with tiered
// storage.
type TopicCost struct {
	Topic     string  `json:"topic"`
	Rate      float64 `json:"bytes_per_second" doc:"average write rate"`
	KeptMs    int64   `json:"kept_ms" doc:"retention"`
	KeptBytes int64   `json:"kept_bytes" doc:"retention.bytes of each partition, if that deletes records before their time; else 0"`
	LocalMs   int64   `json:"local_ms" doc:"local retention with tiered storage"`
	DiskBytes int64   `json:"disk_bytes" doc:"on the disks of all replicas, without tiered storage"`
	HotBytes  int64   `json:"hot_bytes" doc:"on the disks of all replicas, with tiered storage"`
	ColdBytes int64   `json:"cold_bytes" doc:"in the object store"`
	Disks     float64 `json:"cost_disks" doc:"per month without tiered storage, in the currency of the prices"`
	Tiered    float64 `json:"cost_tiered" doc:"per month with tiered storage: disks, store and requests"`
}

// Prices are those of a cloud provider, in any currency.
type Prices struct {
	Disk, Store float64 // of a GiB for a month
	Put, Get    float64 // of 1,000 requests
}

// AmazonPrices returns the prices of gp3 and S3 Standard, in dollars.
func AmazonPrices() Prices { return Prices{Disk: 0.08, Store: 0.023, Put: 0.005, Get: 0.0004} }

// Usage has the inputs of a topic's cost.
type Usage struct {
	Rate         float64 // bytes per second, of all partitions
	Partitions   int
	Replicas     int
	Kept, Local  time.Duration // retention in total, negative if unlimited, and on the disks with tiered storage
	KeptBytes    int64         // retention.bytes, of each partition; negative if there is no limit
	SegmentBytes int64
	SegmentAge   time.Duration // at which a segment rolls, whatever its size
	Reads        float64       // how often each remote record is read
}

const month = 30 * 24 * time.Hour

// Cost estimates the cost of 30 days; it leaves Topic empty. A segment is deleted as a whole, and
// copied when it is full, so on average records stay half a segment longer than their retention.
// A limit on the size counts as if all partitions got the same rate, which is when it keeps most.
func (u Usage) Cost(p Prices) (c TopicCost) {
	seconds := func(d time.Duration) float64 { return max(d, 0).Seconds() }
	fills := seconds(u.SegmentAge)
	if u.Rate > 0 {
		fills = min(fills, float64(u.SegmentBytes)*float64(u.Partitions)/u.Rate)
	}
	kept := seconds(u.Kept)
	if u.KeptBytes >= 0 && u.Rate > 0 {
		if bySize := float64(u.KeptBytes) * float64(u.Partitions) / u.Rate; u.Kept < 0 || bySize < kept {
			kept, c.KeptBytes = bySize, u.KeptBytes
		}
	}
	kept += fills / 2
	hot := min(seconds(u.Local)+fills/2, kept)
	disk, hotBytes, cold := u.Rate*kept*float64(u.Replicas), u.Rate*hot*float64(u.Replicas), u.Rate*kept
	segments := float64(u.Partitions) * month.Seconds() / max(fills, 1)
	size := u.Rate * fills / float64(max(u.Partitions, 1))
	const part, extent = 8 << 20, 8 << 20 // bytes of a request that writes, and of one that reads
	puts := 3.0
	if size > part {
		puts += 1 + math.Ceil(size/part)
	}
	gets := u.Reads * u.Rate * month.Seconds() / extent
	const gib = 1 << 30
	return TopicCost{
		Rate: u.Rate, KeptMs: u.Kept.Milliseconds(), KeptBytes: c.KeptBytes, LocalMs: u.Local.Milliseconds(), DiskBytes: int64(disk), HotBytes: int64(hotBytes), ColdBytes: int64(cold),
		Disks:  disk / gib * p.Disk,
		Tiered: hotBytes/gib*p.Disk + cold/gib*p.Store + segments*puts/1000*p.Put + gets/1000*p.Get,
	}
}
