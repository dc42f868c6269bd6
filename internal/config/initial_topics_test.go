package config

import (
	"slices"
	"strings"
	"testing"
)

func TestCreateTopicsVariable(t *testing.T) {
	want := []InitialTopic{{"orders", 6, 3, ""}, {"names", 1, 1, "compact,delete"}}
	for _, c := range []struct{ topics, separator string }{
		{"orders:6:3,names:1:1:compact,delete", ""},
		{" orders: 6: 3: ,\r\n names:1:1:compact, delete,\n", ""},
		{`"orders:6:3,names:1:1:compact,delete,orders:6:3"`, ""},
		{"orders:6:3;names:1:1:compact,delete", ";"},
		{"orders:6:3 names:1:1:compact,delete", " "},
		{"orders:6:3\nnames:1:1:compact,delete", "$'\n'"},
		{"orders:6:3\nnames:1:1:compact,delete", `$'\n'`},
	} {
		parsed, err := Parse(Sources{Env: []string{"KAFKA_CREATE_TOPICS=" + c.topics, "KAFKA_CREATE_TOPICS_SEPARATOR=" + c.separator}})
		if err != nil {
			t.Errorf("%q: %v", c, err)
		} else if got := parsed.InitialTopics(); !slices.Equal(got, want) || len(parsed.Warnings()) > 0 {
			t.Errorf("%q: topics %v, warnings %v", c, got, parsed.Warnings())
		}
	}
}

func TestCreateTopicsVariableIsRefused(t *testing.T) {
	for topics, want := range map[string]string{
		"orders":                     "three or four fields",
		":1:1":                       "three or four fields",
		"a:1:1;b:1:1":                "a comma before the next",
		"a:1:1,compact":              "three or four fields",
		"a:0:1":                      `partitions must be a number of at least 1, not "0"`,
		"a:1:70000":                  `replicas must be a number of at least 1, not "70000"`,
		"a:1:1:compact --config x=1": "declare other settings in a file of ottla.initial.dir",
		"a:1:1,a:2:1":                "topic a is listed twice",
	} {
		_, err := Parse(Sources{Env: []string{"KAFKA_CREATE_TOPICS=" + topics}})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "KAFKA_CREATE_TOPICS") {
			t.Errorf("%s: got %v, want %q", topics, err, want)
		}
	}
}
