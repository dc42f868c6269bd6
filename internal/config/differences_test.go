package config

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestCheckNamesDifferences(t *testing.T) {
	var all []string
	var ofGroups []Difference
	for _, d := range Differences {
		if !d.OfGroups {
			all = append(all, d.Restore...)
			continue
		}
		ofGroups = append(ofGroups, d)
		if key, _, _ := strings.Cut(d.Restore[0], "="); groupTable.find(key) == nil {
			t.Errorf("groups have no key %s", key)
		}
	}
	differences := func(set ...string) []Difference {
		report, err := Check(Sources{Set: set})
		if err != nil || len(report.Errors) > 0 {
			t.Fatal(err, report)
		}
		for _, f := range report.Findings {
			if !strings.HasPrefix(f.Verdict, "used") {
				t.Errorf("%s is %s", f.Key, f.Verdict)
			}
		}
		return report.Differences
	}
	if diff := cmp.Diff(Differences, differences()); diff != "" {
		t.Errorf("without settings: %s", diff)
	}
	if diff := cmp.Diff(ofGroups, differences(all...)); diff != "" {
		t.Errorf("with all settings that restore Kafka's behaviour: %s", diff)
	}
	if got := differences("log.dirs=/data", "log.roll.ms=1000"); len(got) != len(Differences)-2 {
		t.Errorf("log.dirs and log.roll.ms leave %v", got)
	}
}
