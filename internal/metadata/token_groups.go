package metadata

import "ottla/internal/protocol/records"

// tokenGroupsPrefix and the id of a delegation token are the key of the groups that its owner had
// when it was created. It is a setting of levelResource, and ends with the token.
const tokenGroupsPrefix = "ottla.token.groups/"

// TokenGroups returns the groups of a delegation token's owner, and whether they are known. The
// caller must not change them.
func (img *Image) TokenGroups(id string) (groups []string, known bool) {
	return img.tokenGroups.Get(id)
}

// TokenGroupsRecord returns the record that gives an existing token its groups.
func TokenGroupsRecord(id string, groups []string) *records.ConfigRecord {
	return jsonRecord(tokenGroupsPrefix+id, &groups)
}

// setTokenGroups ignores the groups of a token that does not exist. Apache Kafka's controllers keep
// them after its end, and their snapshots have all settings before the tokens.
func (d *Delta) setTokenGroups(id string, value *string) error {
	groups, err := decodeJSON[[]string](value)
	if groups != nil && d.next.DelegationToken(id) != nil {
		d.next.tokenGroups, d.others = d.next.tokenGroups.Set(id, *groups), true
		mark(&d.objects, Object{tokenClass, id})
	}
	return err
}

// tokenGroupsBytes estimates the memory of a token's groups.
func (img *Image) tokenGroupsBytes(id string) (bytes int) {
	const entryBytes, groupBytes = 128, 32
	groups, known := img.TokenGroups(id)
	if !known {
		return 0
	}
	for _, name := range groups {
		bytes += groupBytes + len(name)
	}
	return entryBytes + bytes
}
