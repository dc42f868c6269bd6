package checklist

import (
	"fmt"
	"slices"
	"strings"

	"ottla/internal/base/humanize"
	"ottla/internal/policy"
)

// requiredQuotas bound the bandwidth of a user that has no quota of its own.
var requiredQuotas = [][2]string{{"producer_byte_rate", "50MiB"}, {"consumer_byte_rate", "100MiB"}}

func (b *Broker) quotas() []Finding {
	var missing, settings []string
	for _, q := range requiredQuotas {
		if !slices.Contains(b.DefaultQuotas, q[0]) {
			missing, settings = append(missing, q[0]), append(settings, q[0]+"="+q[1])
		}
	}
	if len(missing) == 0 {
		return []Finding{found("each user has a quota for producing and for consuming")}
	}
	return found("no default %s", strings.Join(missing, " or ")).require(false, Warn,
		fmt.Sprintf("One client can take all bandwidth. Run `ottla quota set --user '*' %s`, with your own rates.", strings.Join(settings, " ")))
}

// requiredRules keep a topic within the fault model.
var requiredRules = [][2]string{{policy.Replicas, "3.."}, {"min.insync.replicas", "2.."}, {"unclean.leader.election.enable", "false"}}

// maxViolators is how many topics a finding names.
const maxViolators = 5

func (b *Broker) policies() (out []Finding) {
	var prefixes []string
	lacking := map[string][]string{} // the required rules, by the prefix that does not enforce them
	for _, text := range requiredRules {
		required, err := policy.Parse("", text[0], text[1])
		if err != nil {
			panic(fmt.Sprintf("checklist: a required rule is invalid: %v", err))
		}
		for _, prefix := range b.Policies.Unenforced(required) {
			prefixes, lacking[prefix] = append(prefixes, prefix), append(lacking[prefix], text[0]+"="+text[1])
		}
	}
	slices.Sort(prefixes)
	for _, prefix := range slices.Compact(prefixes) {
		rules, command := strings.Join(lacking[prefix], " "), "ottla policy set"
		if prefix != "" {
			command += " --prefix=" + prefix
		}
		out = append(out, Finding{Status: Warn, Detail: fmt.Sprintf("the policy for %s does not require %s", policy.Scope(prefix), rules),
			Remedy: fmt.Sprintf("A new topic can be outside the fault model. Run `%s %s`.", command, rules)})
	}
	if n := len(b.Violators); n > 0 {
		names := strings.Join(b.Violators[:min(n, maxViolators)], ", ")
		if n > maxViolators {
			names += fmt.Sprintf(" and %s more", humanize.Count(n-maxViolators))
		}
		out = append(out, Finding{Status: Warn, Detail: "topics violate a rule: " + names, Remedy: "`ottla policy list` shows why. Alter them, or give them a rule of their own."})
	}
	return orElse(out, "the rules keep new topics within the fault model, and no topic violates one")
}
