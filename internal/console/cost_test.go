package console_test

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/sysinfo"
)

// BenchmarkPage measures pages that somebody has left open: the time until all is there that the
// page asks for every two seconds, and which share of a core the process uses meanwhile, beyond
// what it uses anyway. An operation takes two seconds, so say how many: -benchtime 20x.
func BenchmarkPage(b *testing.B) {
	for _, topics := range []int{1, 100} {
		broker := start(b, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
		fill(b, broker.Addr(), topics)
		rest := func() { <-time.After(20 * time.Second) }
		rest() // the broker has yet to sync what was made
		idle := share(rest)
		for _, page := range [][]string{{"/", "/console.js", "/records.js", "/console.css", "/api/v1/cluster"},
			{"/api/v1/cluster", "/api/v1/history", "/api/v1/brokers"}, {"/api/v1/topics", "/api/v1/cluster"}, {"/api/v1/groups", "/api/v1/cluster"}} {
			b.Run(fmt.Sprintf("%d-partitions%s", 50*topics, page[0]), func(b *testing.B) {
				every := time.NewTicker(2 * time.Second)
				defer every.Stop()
				b.StopTimer()
				used := share(func() {
					for range b.N {
						<-every.C
						b.StartTimer()
						for _, path := range page {
							read(b, broker.ConsoleURL()+path)
						}
						b.StopTimer()
					}
				})
				b.ReportMetric(100*(used-idle), "%core")
			})
		}
	}
}

// share returns which share of a core this process uses while f runs.
func share(f func()) float64 {
	before, _ := sysinfo.CPU()
	began := time.Now()
	f()
	after, _ := sysinfo.CPU()
	return (after - before).Seconds() / time.Since(began).Seconds()
}

func read(b *testing.B, url string) {
	resp, err := http.Get(url)
	if err != nil {
		b.Fatal(err)
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		b.Fatalf("%s: %s, %v", url, resp.Status, err)
	}
}

// fill makes topics of 50 partitions, and a group that reads each.
func fill(b *testing.B, address string, topics int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	for i := range topics {
		topic := fmt.Sprint("topic-", i)
		if _, err := admin.CreateTopic(b.Context(), 50, 1, nil, topic); err != nil {
			b.Fatal(err)
		}
		offsets := kadm.Offsets{}
		for partition := range int32(50) {
			offsets.AddOffset(topic, partition, 0, -1)
		}
		if err := admin.CommitAllOffsets(b.Context(), fmt.Sprint("group-", i), offsets); err != nil {
			b.Fatal(err)
		}
	}
}
