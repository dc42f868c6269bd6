package cli_test

import (
	"errors"
	"io"
	"math"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
)

// TestAnyOffsetIsShown: a negative offset is shown as it was committed, and all records count as
// unread. No offset makes a lag overflow.
func TestAnyOffsetIsShown(t *testing.T) {
	b := startBroker(t, ottla.Config{Properties: map[string]string{"ottla.console.listener": "127.0.0.1:0"}})
	command(t, b.Addr(), "", "topic", "create", "hello", "-p", "4")
	command(t, b.Addr(), "1\n2\n3\n", "produce", "hello", "--partition", "0")
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var offsets kadm.Offsets
	for partition, offset := range []int64{-2, -1, math.MinInt64, math.MaxInt64} {
		offsets.AddOffset("hello", int32(partition), offset, -1)
	}
	if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), "readers", offsets); err != nil {
		t.Fatal(err)
	}

	g := describe(t, b.Addr())
	if g.Lag != 3 || len(g.Partitions) != 4 {
		t.Fatalf("%+v", g)
	}
	for _, p := range g.Partitions {
		if want := offsets["hello"][p.Partition].At; p.Committed != want {
			t.Errorf("partition %d has offset %d, want %d", p.Partition, p.Committed, want)
		}
	}
	if text := command(t, b.Addr(), "", "group", "describe"); !regexp.MustCompile(`(?m)^hello +0 +-2 +3 +3 `).MatchString(text) {
		t.Errorf("%s", text)
	}
	for path, want := range map[string]string{"/metrics": `ottla_group_lag_records{group="readers",topic="hello"} 3`, "/api/v1/groups/readers": `"committed":-2`} {
		resp, err := http.Get(b.ConsoleURL() + path)
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(resp.Body)
		if err = errors.Join(err, resp.Body.Close()); err != nil || !strings.Contains(string(page), want) {
			t.Errorf("%s lacks %s: %.500s, error %v", path, want, page, err)
		}
	}
	command(t, b.Addr(), "", "group", "delete-offsets", "readers", "hello:0", "--yes")
	if p := describe(t, b.Addr()).Partitions[0]; p.Committed != -1 {
		t.Errorf("after its deletion: %+v", p)
	}
}
