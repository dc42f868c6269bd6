package rest

import (
	"errors"
	"strings"

	"ottla/internal/audit"
	"ottla/internal/schema"
	"ottla/internal/schema/registry/state"
)

// A change gathers the entry of the audit trail for one command. Each write passes
// [request.execute], so none is missed.
type change struct {
	command *state.Command
	// before is the command's scope at this broker, which may lag the leader by a moment.
	before scopeValues
}

// scopeValues are the values of a subject or context that commands change.
type scopeValues struct {
	latest *state.Version // nil if there is none
	config state.Config
	mode   state.Mode
	lastID int32
}

func (r *request) newChange(c *state.Command) change {
	before, _ := read(r, func(s *state.State) (v scopeValues, _ error) { // without it the entry has no old values
		// An error says that there is no such value.
		v.latest, _ = s.Version(c.Scope, state.Latest, state.Live)
		v.config, _ = s.Config(c.Scope)
		v.mode, _ = s.Mode(c.Scope)
		v.lastID = s.LastID(c.Scope)
		return v, nil
	})
	return change{c, before}
}

// entries returns the entry for the outcome of the command; none if it has changed nothing.
func (c change) entries(result state.Result, err error) []audit.Entry {
	e := audit.New(string(c.command.Op), audit.Registry, c.command.Scope)
	if scope := c.command.Scope; !state.IsContext(scope) {
		e.Type, e.Topic = audit.Subject, schema.SubjectTopic(scope)
	}
	if e.Unconfirmed = mayTakeEffect(err); e.Unconfirmed {
		return []audit.Entry{e}
	}
	if err != nil || result.Existed {
		return nil
	}
	switch c.command.Op {
	case state.Register:
		e.Compare(versionFields(c.before.latest), versionFields(result.Version), nil)
	case state.DeleteVersion, state.DeleteSubject:
		e.Add("versions", new(strings.Trim(*audit.Value(result.Deleted), "[]")), nil)
		e.Add("permanent", nil, audit.Value(c.command.Permanent))
	case state.SetConfig:
		e.Compare(audit.Fields(c.before.config), audit.Fields(result.Config), mayHaveSecrets)
	case state.DeleteConfig:
		e.Compare(audit.Fields(result.Config), nil, mayHaveSecrets)
	case state.SetMode:
		e.Compare(modeFields(c.before.mode), modeFields(result.Mode), nil)
	case state.ReserveID:
		e.Add("last id", audit.Value(c.before.lastID), audit.Value(max(c.before.lastID, c.command.Submission.ID)))
	case state.DeleteMode: // a recursive one has changes below its scope
		e.Compare(modeFields(result.Mode), nil, nil)
		return []audit.Entry{e}
	default:
		return []audit.Entry{e}
	}
	if len(e.Changes) == 0 {
		return nil
	}
	return []audit.Entry{e}
}

func versionFields(v *state.Version) map[string]string {
	if v == nil {
		return nil
	}
	return map[string]string{"version": *audit.Value(v.Number), "id": *audit.Value(v.ID), "type": string(v.Type)}
}

func modeFields(m state.Mode) map[string]string {
	if m == "" {
		return nil
	}
	return map[string]string{"mode": string(m)}
}

// mayHaveSecrets reports whether a field of a config has free properties or the parameters of
// rules, such as the credentials of a key service.
func mayHaveSecrets(field string) bool {
	return strings.HasSuffix(field, "Metadata") || strings.HasSuffix(field, "RuleSet")
}

// mayTakeEffect reports whether a command with this error may have been written.
func mayTakeEffect(err error) bool {
	e, ok := errors.AsType[*state.Error](err)
	return ok && (e.Code == state.StoreFailed || e.Code == state.TimedOut)
}
