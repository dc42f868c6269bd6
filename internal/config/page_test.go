package config

import (
	"cmp"
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/tools/docgen"
)

var update = flag.Bool("update", false, "rewrite docs/reference/configuration.md; read the diff")

// TestPage holds the reference of the configuration to the tables of this package.
func TestPage(t *testing.T) {
	var b strings.Builder
	for _, part := range []struct {
		title, about string
		resource     kmsg.ConfigResourceType
		lists        func(*Key) bool // nil: all
	}{
		{"Keys of ottla's own", "Keys of `server.properties` that Apache Kafka does not have.", kmsg.ConfigResourceTypeBroker, (*Key).isOwn},
		{"Nodes", "Keys of `server.properties`. *Live* ones can also be changed while the nodes run: `ottla config set broker ID KEY=VALUE`, or `ottla config set cluster …` for all.", kmsg.ConfigResourceTypeBroker,
			func(k *Key) bool { return !k.isOwn() && k.State != Ignored }},
		{"Topics", "`ottla topic create NAME -c KEY=VALUE`, `ottla config set topic NAME KEY=VALUE`. The default is what the node's key says that stands below it.", kmsg.ConfigResourceTypeTopic, nil},
		{"Groups", "`ottla config set group NAME KEY=VALUE`", kmsg.ConfigResourceTypeGroupConfig, nil},
		{"Client metrics", "`ottla config set client-metrics NAME KEY=VALUE`", kmsg.ConfigResourceTypeClientMetrics, nil},
		{"Ignored keys of nodes", "These keys of `server.properties` are accepted, and have no effect.", kmsg.ConfigResourceTypeBroker, func(k *Key) bool { return !k.isOwn() && k.State == Ignored }},
	} {
		fmt.Fprintf(&b, "## %s\n\n%s\n\n| key | what it is | default | values | in ottla |\n| --- | --- | --- | --- | --- |\n", part.title, part.about)
		for _, k := range Keys(part.resource) {
			if (!k.Internal || k.State == Honoured) && (part.lists == nil || part.lists(&k)) {
				b.WriteString(k.row(part.resource))
			}
		}
		b.WriteString("\n")
	}
	docgen.Check(t, "../../docs/reference/configuration.md", "keys", b.String(), *update)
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
	name, value := "`"+k.Name+"`", "–"
	if v := k.defaultValue(); v.text != "" {
		value = "`" + v.text + "`"
	}
	for _, s := range k.Synonyms {
		name += "<br>" + s.Name
	}
	values := cmp.Or(typeNames[k.Type], "text")
	if k.Rule != nil {
		values = k.Rule.String()
	}
	if unit := k.Unit(); unit != "" {
		values += ", " + unit
	}
	state := k.State.String()
	if k.Takes != "" {
		state = "used if it is `" + k.Takes + "`; otherwise " + state
	}
	if k.Why != "" {
		state += ": " + k.Why
	}
	if of == kmsg.ConfigResourceTypeBroker && k.Mode != ReadOnly && k.isLive() {
		state += "; live"
	}
	return "| " + strings.Join([]string{name, escape(k.Doc), value, escape(values), escape(state)}, " | ") + " |\n"
}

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
