package controller

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/sasl"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/protocol/scramkeys"
)

// alterUserScramCredentials sets and deletes the passwords of users. A request may change each user
// once, for one mechanism. Source: Kafka's ScramControlManager.
func (t *turn) alterUserScramCredentials(req *kmsg.AlterUserSCRAMCredentialsRequest) answer {
	resp := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	resp.Results = []kmsg.AlterUserSCRAMCredentialsResponseResult{}
	var users []string // in the order of the request
	times := map[string]int{}
	name := func(user string) {
		if times[user]++; times[user] == 1 {
			users = append(users, user)
		}
	}
	for i := range req.Deletions {
		name(req.Deletions[i].Name)
	}
	for i := range req.Upsertions {
		name(req.Upsertions[i].Name)
	}
	failed := map[string]error{}
	var deleted []string
	for i := range req.Deletions {
		if d := &req.Deletions[i]; times[d.Name] == 1 {
			if failed[d.Name] = t.deleteScramCredential(d); failed[d.Name] == nil {
				deleted = append(deleted, d.Name)
			}
		}
	}
	t.dropTokensOfDeleted(deleted)
	for i := range req.Upsertions {
		if u := &req.Upsertions[i]; times[u.Name] == 1 {
			failed[u.Name] = t.setScramCredential(u)
		}
	}
	for _, user := range users {
		err := failed[user]
		if times[user] > 1 {
			err = refuse(kerr.DuplicateResource, "A user credential cannot be altered twice in the same request")
		}
		r := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		r.User = user
		r.ErrorCode, r.ErrorMessage = codeOf(err)
		resp.Results = append(resp.Results, r)
	}
	return reply(resp)
}

func (t *turn) deleteScramCredential(d *kmsg.AlterUserSCRAMCredentialsRequestDeletion) error {
	if err := t.checkScramUser(d.Name, d.Mechanism); err != nil {
		return err
	}
	if t.image().ScramCredential(metadata.ScramUser{Name: d.Name, Mechanism: d.Mechanism}) == nil {
		return refuse(kerr.ResourceNotFound, "Attempt to delete a user credential that does not exist")
	}
	t.emit(&records.RemoveUserScramCredentialRecord{Name: d.Name, Mechanism: d.Mechanism})
	return nil
}

// dropTokensOfDeleted deletes the delegation tokens of those users that have no credential left.
// Unlike in Apache Kafka, a token that was made with a leaked password thus ends with its user.
func (t *turn) dropTokensOfDeleted(users []string) {
	img, owners := t.image(), map[string]bool{}
	for _, user := range users {
		remains := false
		for mechanism := range metadata.ScramMechanisms {
			remains = remains || img.ScramCredential(metadata.ScramUser{Name: user, Mechanism: mechanism}) != nil
		}
		if !remains {
			owners[auth.Principal{Type: auth.UserType, Name: user}.String()] = true
		}
	}
	if len(owners) == 0 {
		return
	}
	for token := range img.DelegationTokens() {
		if owners[token.Owner] {
			t.emit(&records.RemoveDelegationTokenRecord{TokenID: token.TokenID})
		}
	}
}

func (t *turn) setScramCredential(u *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) error {
	if err := t.checkScramUser(u.Name, u.Mechanism); err != nil {
		return err
	}
	derived := sasl.NewScramCredential(metadata.ScramMechanisms[u.Mechanism], u.SaltedPassword, u.Salt, int(u.Iterations))
	c, restored := scramkeys.Get(&u.UnknownTags)
	if !restored {
		c = derived
	}
	old := t.image().ScramCredential(metadata.ScramUser{Name: u.Name, Mechanism: u.Mechanism})
	switch {
	case protocol.IsNewCredential(u) && old != nil && !bytes.Equal(old.Salt, c.Salt): // a retry has the same salt
		return refuse(kerr.DuplicateResource, "The user has just been created")
	case c.Iterations < sasl.MinIterations:
		return refuse(kerr.UnacceptableCredential, "Too few iterations")
	case c.Iterations > sasl.MaxIterations:
		return refuse(kerr.UnacceptableCredential, "Too many iterations")
	case len(c.StoredKey) != len(derived.StoredKey), len(c.ServerKey) != len(derived.ServerKey):
		return refuse(kerr.UnacceptableCredential, "The keys do not have the length of the mechanism's hash")
	}
	r := &records.UserScramCredentialRecord{
		Name: u.Name, Mechanism: u.Mechanism, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int32(c.Iterations),
	}
	return t.admit(metadata.ScramUser{Name: u.Name, Mechanism: u.Mechanism}.Object(), len(c.Salt) <= minorSaltBytes, func() { t.emit(r) })
}

func (t *turn) checkScramUser(name string, mechanism int8) error {
	_, supported := records.MetadataRecordVersion(&records.UserScramCredentialRecord{}, int16(t.version))
	switch {
	case !supported:
		return refuse(kerr.UnsupportedVersion, "The current metadata.version does not support SCRAM")
	case name == "":
		return refuse(kerr.UnacceptableCredential, "Username must not be empty")
	case metadata.ScramMechanisms[mechanism] == "":
		return refuse(kerr.UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
	}
	return nil
}
