package pages

import (
	"testing"

	"ottla/internal/admin"
	"ottla/internal/observe/history"
)

func TestTrend(t *testing.T) {
	for name, test := range map[string]struct {
		lags []float32
		want Trend
	}{
		"just seen":           {[]float32{-1, -1, 100, 700}, ""},
		"nothing moves":       {[]float32{50, 50, 50}, ""},
		"reads a fifth":       {[]float32{-1, 100, 700, 1300}, Growing},
		"in bursts":           {[]float32{100, 700, 600, 1400, 2000, 1900}, Growing},
		"after a quiet time":  {[]float32{5, 9, 0, 7, 3, 600}, Growing},
		"before a checkpoint": {[]float32{0, 300, 600, 900, 20, 320, 620, 950}, Steady},
		"after a checkpoint":  {[]float32{0, 300, 600, 900, 20, 320}, Steady},
		"with a fixed delay":  {[]float32{900, 920, 890, 910, 925}, Steady},
		"after an outage":     {[]float32{0, 3000, 6000, 5000, 4000, 3000}, Shrinking},
	} {
		if got := trendOf(test.lags); got != test.want {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}

// TestSlowGroup: a group that reads a fifth of its input is not said to keep up, though it is far
// less than five minutes behind.
func TestSlowGroup(t *testing.T) {
	p := new(Source).For(Unrestricted)
	var lags []float32
	for i, want := range [][2]string{
		{"The group is 24 s behind.", "reports is 24 s behind."},
		{"The group is 48 s behind.", "reports is 48 s behind."},
		{"The group is falling behind (72 s so far): it reads less than is written.", "reports is falling behind (72 s so far)."},
	} {
		g := admin.GroupDetail{Name: "reports", Backlog: admin.Backlog{Lag: int64(600 * (i + 1)), LagSeconds: new(float64(24 * (i + 1)))}, Members: []admin.GroupMember{{}}, Partitions: []admin.GroupPartition{{}}}
		lags = append(lags, float32(g.Lag))
		p.lastHour.Store(&lastHour{groups: map[string][]admin.Series{g.Name: {{Subject: history.Subject{Name: g.Name}, Metrics: [][]float32{lags, lags}}}}})
		row := Group{Group: admin.Group{Name: g.Name}, Backlog: admin.Backlog{LagSeconds: g.LagSeconds}, Trend: p.trend(&g)}
		if got := [2]string{aboutGroup(g, nil, row.Trend).Text, aboutGroups([]Group{row}, false).Text}; got != want {
			t.Errorf("look %d: %q, want %q", i, got, want)
		}
	}
}
