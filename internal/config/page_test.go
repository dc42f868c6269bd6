package config

import (
	"cmp"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/tools/docgen"
)

var update = flag.Bool("update", false, "rewrite docs/reference/configuration.md; read the diff")

// TestPage holds the reference of the configuration to the tables of this package.
func TestPage(t *testing.T) {
	const node = kmsg.ConfigResourceTypeBroker
	defaults := plainDefaults()
	ofNode := func(k *Key) bool { return k.State != Ignored && !defaults[k.Name] }
	var b strings.Builder
	for _, part := range []struct {
		title, about string
		resource     kmsg.ConfigResourceType
		lists        func(*Key) bool // nil: all
	}{
		{"Keys of ottla's own", "Keys of `server.properties` that Apache Kafka does not have.", node, func(k *Key) bool { return k.isOwn() && ofNode(k) }},
		{"Nodes", "Apache Kafka's keys of `server.properties`. Those that only set a default are under [Topics](#topics) and [Groups](#groups).", node,
			func(k *Key) bool { return !k.isOwn() && ofNode(k) }},
		{"Topics", "`ottla topic create NAME -c KEY=VALUE`, `ottla config set topic NAME KEY=VALUE`. Below a key stands the key of `server.properties` that sets its default.", kmsg.ConfigResourceTypeTopic, nil},
		{"Groups", "`ottla config set group NAME KEY=VALUE`", kmsg.ConfigResourceTypeGroupConfig, nil},
		{"Client metrics", "`ottla config set client-metrics NAME KEY=VALUE`", kmsg.ConfigResourceTypeClientMetrics, nil},
	} {
		fmt.Fprintf(&b, "## %s\n\n%s\n\n| key | what it is | default | values |\n| --- | --- | --- | --- |\n", part.title, part.about)
		for _, k := range Keys(part.resource) {
			if k.isDocumented() && (part.lists == nil || part.lists(&k)) {
				b.WriteString(k.row(part.resource))
			}
		}
		b.WriteString("\n")
	}
	b.WriteString("## Ignored keys of nodes\n\nThese keys of `server.properties` are accepted, and have no effect.\n\n" + ignoredKeys())
	docgen.Check(t, "../../docs/reference/configuration.md", "keys", b.String(), *update)
}

// plainDefaults returns the names of the keys of nodes whose row would only repeat that of the key
// of topics or groups for which they set the default.
func plainDefaults() map[string]bool {
	defaults := map[string]bool{}
	for _, ofNode := range Keys(kmsg.ConfigResourceTypeBroker) {
		for _, k := range slices.Concat(Keys(kmsg.ConfigResourceTypeTopic), Keys(kmsg.ConfigResourceTypeGroupConfig)) {
			isDefault := len(k.Synonyms) == 1 && k.Synonyms[0].Name == ofNode.Name
			if isDefault && k.isDocumented() && k.State == ofNode.State && k.valueCells() == ofNode.valueCells() {
				defaults[ofNode.Name] = true
			}
		}
	}
	return defaults
}

// ignoredKeys returns a table of the ignored keys of nodes, with one row for each reason.
func ignoredKeys() string {
	var reasons []string
	names := map[string][]string{}
	for _, k := range Keys(kmsg.ConfigResourceTypeBroker) {
		if k.State == Ignored && k.isDocumented() {
			if names[k.Why] == nil {
				reasons = append(reasons, k.Why)
			}
			names[k.Why] = append(names[k.Why], "`"+k.Name+"`")
		}
	}
	table := "| keys | why |\n| --- | --- |\n"
	for _, why := range reasons {
		table += fmt.Sprintf("| %s | %s |\n", strings.Join(names[why], ", "), escape(why))
	}
	return table
}

func TestPageOfDifferences(t *testing.T) {
	var b strings.Builder
	b.WriteString("| by default | Apache Kafka's behaviour |\n| --- | --- |\n")
	for _, d := range Differences {
		where := ""
		if d.OfGroups {
			where = "for each group: "
		}
		fmt.Fprintf(&b, "| %s | %s`%s` |\n", d.Default, where, strings.Join(d.Restore, "`<br>`"))
	}
	docgen.Check(t, "../../docs/reference/configuration.md", "differences", b.String(), *update)
}

// row returns the key's line of the table.
func (k *Key) row(of kmsg.ConfigResourceType) string {
	name := "`" + k.Name + "`"
	if of == kmsg.ConfigResourceTypeBroker {
		name += k.liveMark()
	}
	for _, s := range k.Synonyms {
		ofNodes := Keys(kmsg.ConfigResourceTypeBroker)
		i := slices.IndexFunc(ofNodes, func(k Key) bool { return k.Name == s.Name })
		name += "<br>" + s.Name + ofNodes[i].liveMark()
	}
	return "| " + name + " | " + k.docCell() + " | " + k.valueCells() + " |\n"
}

// unitInDoc matches the unit at the end of a clause of [Key.Doc].
var unitInDoc = regexp.MustCompile(`, in (?:milliseconds|seconds|minutes|hours|bytes)([.;:])`)

// docCell says what the key is, and what ottla does with it if that is not what Apache Kafka does.
func (k *Key) docCell() string {
	doc := escape(k.Doc)
	if k.Unit() != "" { // the values have it
		doc = unitInDoc.ReplaceAllString(doc, "$1")
	}
	if k.State == Honoured {
		return doc
	}
	state := k.State.String()
	if k.Takes != "" {
		state += " unless it is `" + k.Takes + "`"
	}
	return fmt.Sprintf("%s **%s%s:** %s.", doc, strings.ToUpper(state[:1]), state[1:], escape(k.Why))
}

// valueCells returns the key's default and the values that it takes.
func (k *Key) valueCells() string {
	value, values := "–", cmp.Or(k.Unit(), typeNames[k.Type], "text")
	if v := k.defaultValue(); v.text != "" {
		value = "`" + v.text + "`"
	}
	if k.Rule != nil {
		values = strings.TrimSuffix(k.Rule.String()+", "+k.Unit(), ", ")
	}
	return value + " | " + escape(values)
}

func (k *Key) liveMark() string {
	if k.Mode != ReadOnly && k.isLive() {
		return " (live)"
	}
	return ""
}

func (k *Key) isDocumented() bool { return !k.Internal || k.State == Honoured }

func (k *Key) isOwn() bool { return strings.HasPrefix(k.Name, "ottla.") }

// isLive reports whether a dynamic change of a key that Kafka lets change has an effect.
func (k *Key) isLive() bool {
	atStartOnly := k.atStart() || k.Name == "config.providers" || k.Name == "num.recovery.threads.per.data.dir"
	return !atStartOnly && (k.State == Honoured || k.State == Different)
}

// escape keeps a text from being taken for Markdown.
func escape(text string) string {
	return strings.NewReplacer("|", `\|`, "*", `\*`, "<", "&lt;").Replace(text)
}
