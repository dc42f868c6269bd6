package schemas

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/schema/formats"
	"ottla/internal/schema/registry/state"
)

// A Model is a copy of a registry in memory, which decides as the broker does. A job of many
// requests is first carried out on it, so that the job is refused before its first write.
type Model struct {
	state *state.State
	cache formats.Cache
}

// NewModel returns the model of a registry in the mode READWRITE.
func NewModel(s *Snapshot) (*Model, error) {
	m := &Model{state: state.New()}
	for _, v := range slices.Concat(s.Versions, s.Hidden) {
		// The API's form of a version is also that of the topic's value.
		key, errKey := json.Marshal(map[string]any{"keytype": "SCHEMA", "subject": v.Subject, "version": v.Number})
		value, errValue := json.Marshal(v)
		if err := errors.Join(errKey, errValue, m.apply([]state.Record{{Key: key, Value: value}})); err != nil {
			return nil, fmt.Errorf("read %s: %w", v, err)
		}
	}
	for scope, config := range s.Configs {
		if err := m.SetConfig(scope, config); err != nil {
			return nil, fmt.Errorf("read the config of %s: %w", describe(scope), err)
		}
	}
	return m, nil
}

// newImportModel returns the model of a registry in the mode IMPORT.
func newImportModel(s *Snapshot) (*Model, error) {
	m, err := NewModel(s)
	if err == nil {
		_, err = m.execute(&state.Command{Op: state.SetMode, Scope: GlobalScope, Mode: state.Import, Force: true})
	}
	return m, err
}

func (m *Model) apply(records []state.Record) error {
	for _, r := range records {
		change, err := state.Decode(r, 0)
		if err == nil {
			err = m.state.Apply(change)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *Model) execute(c *state.Command) (state.Result, error) {
	records, result, err := m.state.Decide(c, &m.cache)
	if err != nil {
		return result, err
	}
	return result, m.apply(records)
}

// Lookup returns the number and id of the subject's newest version with a content, or zeros.
func (m *Model) Lookup(subject string, c Content) (number, id int32, err error) {
	draft, err := m.state.Draft(subject, c, false, state.LiveOrDeleted, &m.cache)
	if err != nil {
		return 0, 0, err
	}
	v, err := draft.Lookup(state.Live)
	if v == nil {
		return 0, 0, err
	}
	return v.Number, v.ID, nil
}

// Register is [Registry.Register], and returns the version's number. See [IsIncompatible]. It
// refuses an alias, as [Registry.RefuseAlias] does.
func (m *Model) Register(subject string, c Content) (int32, error) {
	if target := m.state.Resolve(subject); target != subject {
		return 0, aliasError(subject, target)
	}
	result, err := m.execute(&state.Command{Op: state.Register, Scope: subject, Submission: state.Submission{Content: c}})
	if err != nil {
		return 0, err
	}
	return result.Version.Number, nil
}

// IsIncompatible reports whether [Model.Register] has refused a schema as incompatible.
func IsIncompatible(err error) bool {
	e, ok := errors.AsType[*state.Error](err)
	return ok && e.Code == state.Incompatible
}

// Delete deletes a version softly. It fails while another references it.
func (m *Model) Delete(subject string, number int32) error {
	_, err := m.execute(&state.Command{Op: state.DeleteVersion, Scope: subject, Number: number})
	return err
}

// SetConfig is [Registry.SetConfig].
func (m *Model) SetConfig(scope string, c Config) error {
	_, err := m.execute(&state.Command{Op: state.SetConfig, Scope: scope, Config: Fields(c)})
	return err
}

// Level returns the compatibility level in force for a scope.
func (m *Model) Level(scope string) Level { return m.state.ConfigInForce(scope).Level }

// importVersion adds a version with its id and number, as the mode IMPORT does. If the model has
// the version, it only checks that it is the same.
func (m *Model) importVersion(v Version, exists bool) error {
	c := &state.Command{Op: state.Register, Scope: v.Subject, Submission: state.Submission{Content: v.Content, ID: v.ID, Version: v.Number}, AllowUnparsable: true}
	records, _, err := m.state.Decide(c, &m.cache)
	switch {
	case err != nil || exists:
		return err
	case slices.ContainsFunc(records, func(r state.Record) bool { return r.Value == nil }):
		return fmt.Errorf("it would replace a softly deleted version with the id %d; delete that permanently first", v.ID)
	}
	return m.apply(records)
}

// parseError returns why a version cannot be parsed, or nil.
func (m *Model) parseError(v Version) error {
	stored, err := m.state.Version(v.Subject, v.Number, state.LiveOrDeleted)
	if err != nil {
		return err
	}
	source, err := m.state.Source(stored)
	if err == nil {
		_, err = m.cache.Print(source, false, nil)
	}
	return err
}

// Fields returns the JSON of the settings that are set, by their names in the API.
func Fields(c Config) (fields map[string]json.RawMessage) {
	encoded, err := json.Marshal(c)
	if err == nil {
		err = json.Unmarshal(encoded, &fields)
	}
	if err != nil {
		panic(fmt.Sprintf("schemas: convert a config: %v", err)) // it has only strings and booleans
	}
	return fields
}
