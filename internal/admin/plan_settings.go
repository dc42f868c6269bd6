package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/base/lists"
	"ottla/internal/base/quote"
)

// An Edit sets and drops settings of one resource, all or none.
type Edit struct {
	Resource
	Set  map[string]string // as brokers take them: see [FromHuman]
	Drop []string
}

// value returns the value that the edit gives a key, nil if it drops it.
func (e Edit) value(key string) (text *string, named bool) {
	if text, ok := e.Set[key]; ok {
		return &text, true
	}
	return nil, slices.Contains(e.Drop, key)
}

func (e Edit) keys() []string { return append(slices.Sorted(maps.Keys(e.Set)), e.Drop...) }

func (e Edit) commands() (commands []string) {
	kind, name, named := strings.Cut(e.Resource.String(), " ")
	words := []string{kind}
	if named {
		words = append(words, name)
	}
	pairs := slices.Sorted(maps.Keys(e.Set))
	for i, key := range pairs {
		pairs[i] += "=" + ForPeople(e.Kind, key, e.Set[key])
	}
	if len(pairs) > 0 {
		commands = append(commands, quote.Command("ottla config set", "", slices.Concat(words, pairs)...))
	}
	if len(e.Drop) > 0 {
		commands = append(commands, quote.Command("ottla config unset", "", slices.Concat(words, e.Drop)...))
	}
	return commands
}

// Settings plans edits. The cluster validates each.
func (p *Planner) Settings(ctx context.Context, edits ...Edit) (*Plan[[]Change], error) {
	plan := &Plan[[]Change]{Preview: Preview{InEffect: map[string][2]string{}}}
	var valid []Edit
	var refusal error
	for _, e := range edits {
		changes, notes, err := p.c.Alter(ctx, e.Resource, e.Set, e.Drop, true)
		if IsUnavailable(err) || ctx.Err() != nil {
			return nil, cmp.Or(err, ctx.Err())
		}
		if refusal = errors.Join(refusal, err); err == nil {
			valid, plan.Result = append(valid, e), append(plan.Result, changes...)
		}
		for _, note := range notes {
			plan.Notef("%s", note)
		}
	}
	if len(valid) > 0 {
		edits, plan.Refusal, refusal = valid, refusal, nil
	}
	var commands, done []string
	exposed := exposures{}
	for _, e := range edits {
		commands, done = append(commands, e.commands()...), append(done, p.explain(ctx, &plan.Preview, e)...)
		if err := p.expose(ctx, &plan.Preview, exposed, e); err != nil {
			return nil, err
		}
		if p.planned[e.Resource] == nil {
			p.planned[e.Resource] = map[string]*string{}
		}
		for _, key := range e.keys() {
			p.planned[e.Resource][key], _ = e.value(key)
		}
	}
	p.report(ctx, &plan.Preview, exposed)
	plan.Action, plan.Done, plan.Command = "alter "+humanize.Plural(len(done), "setting"), strings.Join(done, ", and "), strings.Join(commands, " && ")
	plan.RestOn("a setting has changed, or the topics or records that it affects", plan.Effects, exposed.topics())
	plan.Apply = func(ctx context.Context) (all []Change, err error) {
		errs := []error{plan.Refusal}
		for _, e := range edits {
			changes, _, err := p.c.Alter(ctx, e.Resource, e.Set, e.Drop, false)
			all, errs = append(all, changes...), append(errs, err)
		}
		return all, errors.Join(errs...)
	}
	return plan, refusal
}

// Endangers reports whether an edit makes data less safe, whether or not there are records yet.
func (p *Planner) Endangers(ctx context.Context, e Edit) bool {
	return e.namesHazard() && slices.ContainsFunc(p.views(ctx, e.Resource), func(v view) bool { return len(v.hazards(e)) > 0 })
}

func (e Edit) namesHazard() bool {
	return slices.ContainsFunc(hazards, func(h hazard) bool { _, named := e.value(h.keyOn(e.Kind)); return named })
}

// entries returns the settings of a resource other than brokers; nil if they are not known.
func (p *Planner) entries(ctx context.Context, r Resource) Entries {
	if _, asked := p.described[r]; !asked && !r.isBrokers() {
		all, _ := p.c.Describe(ctx, r.Kind, []string{r.Name}) // what is unknown counts as the worst case
		p.described[r] = all[r.Name]
	}
	return p.described[r]
}

// views returns a resource as each broker sees it that is concerned; at least one view.
func (p *Planner) views(ctx context.Context, r Resource) []view {
	var topics kadm.TopicDetails
	if r.Kind == kmsg.ConfigResourceTypeTopic {
		topics, _ = p.topics() // then no broker is known to be concerned
	}
	return p.viewsOf(r, p.entries(ctx, r), topics[r.Name])
}

func (p *Planner) viewsOf(r Resource, own Entries, t kadm.TopicDetail) (views []view) {
	concerned := map[string]bool{r.Name: r.isBrokers()}
	for _, partition := range t.Partitions {
		for _, id := range partition.Replicas {
			concerned[strconv.Itoa(int(id))] = true
		}
	}
	all := concerned[""] || r.Kind != kmsg.ConfigResourceTypeTopic && !r.isBrokers()
	for _, id := range slices.Sorted(maps.Keys(p.brokers())) {
		if all || concerned[id] {
			views = append(views, view{r, own, id, p.brokers()[id], p.planned})
		}
	}
	if len(views) == 0 {
		return []view{{Resource: r, own: own, planned: p.planned}}
	}
	return views
}

// explain adds the effects of an edit to a plan, and returns them in the past tense.
func (p *Planner) explain(ctx context.Context, plan *Preview, e Edit) (done []string) {
	views, owner := p.views(ctx, e.Resource), e.Resource.String()
	if owner == "cluster" {
		owner = "all brokers"
		noteBrokerOverrides(plan, views, e)
		for i := range views {
			views[i].brokerID = ""
		}
	}
	inWords := func(key string, e Edit) string {
		var words []string
		for _, v := range views {
			if value := v.value(key, e); value != unknown {
				words = append(words, InWords(v.Kind, key, value))
			}
		}
		return strings.Join(lists.Distinct(words), " or ")
	}
	for _, key := range e.keys() {
		before, after, verb, was := inWords(key, Edit{}), inWords(key, e), "set", ""
		if _, set := e.Set[key]; !set {
			verb = "reset"
		}
		if before != "" {
			was = "; it is " + before
		}
		if before != "" && after != "" {
			plan.InEffect[key] = [2]string{before, after}
		}
		what := fmt.Sprintf("%s of %s to %s", key, owner, cmp.Or(after, "its default"))
		plan.Effects, done = append(plan.Effects, verb+"s "+what+was), append(done, verb+" "+what)
	}
	for _, h := range hazards {
		if _, set := e.Set[h.key]; set && h.needs != "" && e.Kind == kmsg.ConfigResourceTypeTopic && !mayHave(views[0].value(policyKey, e), h.needs) {
			plan.Notef("the setting %s has no effect while %s lacks %s", h.key, policyKey, h.needs)
		}
	}
	return done
}

// noteBrokerOverrides names the brokers on which an edit of the cluster has no effect.
func noteBrokerOverrides(plan *Preview, views []view, e Edit) {
	for _, v := range views {
		for _, key := range e.keys() {
			if own := v.setOn(Resource{e.Kind, v.brokerID}, key, e, v.broker[key].ConfigSynonyms); own != nil {
				plan.Notef("broker %s keeps its own %s, %s, so this has no effect there", v.brokerID, key, InWords(e.Kind, key, *own))
			}
		}
	}
}

// expose adds the hazards of an edit. Those of brokers apply to the topics that inherit them.
func (p *Planner) expose(ctx context.Context, plan *Preview, exposed exposures, e Edit) error {
	keys := []string{policyKey, string(tooOld), string(tooMany)}
	var inherited []string
	for _, key := range e.keys() {
		if k := inheritedAs(key); k != nil && e.isBrokers() {
			inherited = append(inherited, k.Name)
		}
	}
	if len(inherited) == 0 && !e.namesHazard() {
		return nil
	}
	topics, err := p.topics()
	if err != nil {
		return err
	}
	plan.RestOn("", topics[e.Name].ID)
	if !e.isBrokers() {
		for _, v := range p.views(ctx, e.Resource) {
			exposed.add(v, topics[e.Name], e)
		}
		return nil
	}
	names := slices.DeleteFunc(topics.Names(), func(name string) bool { return IsInternal(topics[name]) })
	described, incomplete := p.c.Describe(ctx, kmsg.ConfigResourceTypeTopic, names, lists.Distinct(append(keys, inherited...))...)
	overrides := map[string]int{}
	for name, own := range described {
		views := p.viewsOf(Resource{kmsg.ConfigResourceTypeTopic, name}, own, topics[name])
		for _, v := range views {
			exposed.add(v, topics[name], e)
		}
		for _, key := range inherited {
			if views[0].ownValue(key, e) != nil {
				overrides[key]++
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(overrides)) {
		n := overrides[key]
		plan.Notef("this has no effect on %s with %s own %s", humanize.Plural(n, "topic"), humanize.Word(n, "its", "their"), key)
	}
	blind := p.Endangers(ctx, e) && (incomplete != nil || p.hasHiddenTopics(ctx))
	for _, v := range p.views(ctx, e.Resource) { // for the topics that are hidden, or created later
		for _, h := range v.hazards(e) {
			if x := exposed.of(h, v.limit(h, e)); x != nil {
				x.incomplete = x.incomplete || blind || v.broker == nil
			}
		}
	}
	return nil
}
