package config

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Finding is what `ottla config check` prints about one key.
type Finding struct {
	Key   string `json:"key"`
	Value string `json:"value"` // "****" if it is secret
	// Verdict is "used", "used differently", "ignored", "not yet", "refused",
	// "unknown" or "invalid".
	Verdict string `json:"verdict"`
	Why     string `json:"why,omitempty"`     // a clause without full stop
	Default string `json:"default,omitempty"` // the value if the key is not set
	From    string `json:"from"`
}

// A Report is the result of [Check].
type Report struct {
	Findings []Finding `json:"findings"` // ordered by key
	Errors   []string  `json:"errors"`   // why the node would not start; one line each
	Warnings []string  `json:"warnings"` // what else to know; one line each
	// Differences are the defaults unlike Apache Kafka's that the sources leave in force.
	Differences []Difference `json:"differences,omitempty"`
	// Costs says what keeping records costs by these settings. Empty: that is not bounded by time.
	Costs string `json:"costs,omitempty"`
}

// Check reads the sources as [Parse] does. It reports for every key in them what the key does. It
// returns an error if the sources cannot be read.
func Check(s Sources) (*Report, error) {
	in, err := s.read()
	if err != nil {
		return nil, err
	}
	raw := in.raw
	c, errs := build(in)
	report := &Report{Findings: []Finding{}, Errors: []string{}, Warnings: []string{}}
	for _, w := range in.warnings {
		report.Warnings = append(report.Warnings, w.String())
	}
	wrong := map[string]Finding{} // verdict and reason of keys at fault; the first error counts
	for _, err := range errs {
		report.Errors = append(report.Errors, err.Error())
		var bad *InvalidError
		var refused *RefusedError
		switch {
		case errors.As(err, &bad) && wrong[bad.Key].Verdict == "":
			wrong[bad.Key] = Finding{Verdict: "invalid", Why: bad.why()}
		case errors.As(err, &refused) && wrong[refused.Key].Verdict == "":
			wrong[refused.Key] = Finding{Verdict: "refused", Why: refused.Why}
		}
	}
	if len(errs) == 0 {
		report.Differences = c.differences()
		for _, w := range c.FactorWarnings(1) {
			report.Warnings = append(report.Warnings, w.String())
		}
		for _, w := range c.listenerWarnings() {
			if why, ignored := strings.CutPrefix(w.Message, "is ignored: "); ignored {
				wrong[w.Key] = Finding{Verdict: "ignored", Why: why}
			} else {
				wrong[w.Key] = Finding{Verdict: "used differently", Why: "it " + why}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(raw)) {
		f := finding(name, raw[name])
		if w, ok := wrong[name]; ok {
			f.Verdict, f.Why = w.Verdict, w.Why
		}
		report.Findings = append(report.Findings, f)
	}
	return report, nil
}

func finding(name string, r rawSetting) Finding {
	f := Finding{Key: name, Value: Shown(name, r.text), From: r.origin.From}
	k, known := Lookup(name)
	switch {
	case known:
		state, why := k.stateOf(name)
		f.Verdict, f.Why, f.Default = state.String(), why, k.defaultValue().text
		s, err := k.set(r)
		var bad *InvalidError
		if errors.As(err, &bad) {
			f.Verdict, f.Why = "invalid", bad.why()
		} else if k.State == Refused && !k.refuses(name, s.text) {
			f.Verdict, f.Why = "used", "this is the default value"
			if k.Takes != "" && s.text == k.Takes {
				f.Why = ""
			}
		}
	case strings.HasPrefix(name, "config.providers."), name == loginFile:
		f.Verdict = "used"
	default:
		f.Verdict, f.Why = "unknown", unknown(name, brokerTable)
		if why, ignored := strings.CutPrefix(f.Why, "is ignored: "); ignored {
			f.Verdict, f.Why = "ignored", why
		}
	}
	return f
}

// A Line is an effective value, as `ottla config show` prints it.
type Line struct {
	Key    string `json:"key"`
	Value  string `json:"value"` // "****" if it is secret
	Origin string `json:"origin"`
	Set    bool   `json:"set"` // false if the value is the default
}

// Show returns the effective value of every key and its origin, ordered by key. It leaves out
// internal keys that are not set.
func (c *Config) Show() []Line {
	var out []Line
	add := func(name string, s setting) {
		l := Line{Key: name, Value: s.text, Origin: s.origin.From, Set: s.origin.Source != kmsg.ConfigSourceDefaultConfig}
		if s.text != "" {
			l.Value = Shown(name, s.text)
		}
		out = append(out, l)
	}
	for i := range brokerTable.keys {
		if k := &brokerTable.keys[i]; !k.Internal || c.IsSet(k.Name) {
			add(k.Name, c.settings[k.Name])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.others)) {
		add(name, c.others[name])
	}
	slices.SortFunc(out, func(a, b Line) int { return strings.Compare(a.Key, b.Key) })
	return out
}
