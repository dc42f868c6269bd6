package health

import "slices"

// GroupACLsIgnored is the text of the problem of [IgnoredGroupACLs]. Like [NobodyLeads], it must
// not change.
const GroupACLsIgnored = "ACLs for groups do not hold on all nodes"

// IgnoredGroupACLs returns the problem of a cluster whose ACLs name these groups of an identity
// provider, while some of its nodes may not read groups. Without groups there is none.
func IgnoredGroupACLs(groups []string) []Problem {
	if len(groups) == 0 {
		return nil
	}
	groups = slices.Compact(slices.Sorted(slices.Values(groups)))
	return []Problem{{Kind: ProtectionsOff, Severity: Warning, Path: "/access", subject: "groups", What: GroupACLsIgnored,
		Means: "Apache Kafka applies the ACLs of a Group: principal to no client. " +
			"There, members lose what those allow, and are no longer refused what they deny. ACLs name " + list(groups, len(groups)) + ". " +
			"To go back to Apache Kafka, give each member these ACLs as a user, and delete those of the groups. " +
			"Otherwise, once all nodes run ottla, run `ottla cluster upgrade`."}}
}
