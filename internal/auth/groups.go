package auth

import (
	"fmt"
	"slices"
	"strings"
)

// GroupType is the type of the principals that name a group of an identity provider, as in
// Group:shop. Apache Kafka stores ACLs with such a principal, and applies them to no client.
const GroupType = "Group"

// UnknownGroup among the groups of a session says that its user may be in any group. Then the
// denials of all groups apply, and none of their permissions. No real group has this name.
const UnknownGroup = ""

// GroupsOf returns the groups in the claims of a token, sorted. The claim is a list of strings or
// one string. Unless a claim has that very name, dots lead into objects, as in realm_access.roles.
// Without the claim the result is nil, since providers omit it for a user without groups.
//
// It fails if the groups cannot be known. A user who was taken to have none would escape their
// denials.
func GroupsOf(claims map[string]any, claim string) ([]string, error) {
	var items []any
	switch value := lookUp(claims, claim).(type) {
	case nil:
		// Entra ID refers to its own API for more than 200 groups (OpenID Connect Core, 5.6.2).
		if elsewhere, _ := claims["_claim_names"].(map[string]any); elsewhere[claim] != nil || claim == "groups" && claims["hasgroups"] == true {
			return nil, fmt.Errorf("the identity provider has left out the claim %s, as it does for a user with too many groups", claim)
		}
		return nil, nil
	case []any:
		items = value
	default:
		items = []any{value}
	}
	groups := make([]string, 0, len(items))
	for _, item := range items {
		name, ok := item.(string)
		if !ok {
			return nil, fmt.Errorf("the claim %s is not a list of names", claim)
		}
		if name != UnknownGroup {
			groups = append(groups, name)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups), nil
}

func lookUp(claims map[string]any, path string) any {
	if value, ok := claims[path]; ok {
		return value
	}
	outer, rest, _ := strings.Cut(path, ".")
	if inner, ok := claims[outer].(map[string]any); ok {
		return lookUp(inner, rest)
	}
	return nil
}
