package rest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/base/textfile"
	"ottla/internal/schema"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/jsontree"
	"ottla/internal/schema/registry/state"
)

// A request is one call of an endpoint.
type request struct {
	*Options
	ctx     context.Context
	context string   // that the base URL names
	args    []string // the segments that the route's wildcards match
	query   url.Values
	body    []byte
	synced  bool // see confirmed
	began   time.Time
	leases  []*budget.Lease // see hold
}

// read returns what f reads from the registry's state; see registry.Registry.View.
func read[T any](r *request, f func(*state.State) (T, error)) (result T, err error) {
	err = r.Registry.View(r.ctx, func(s *state.State) (err error) {
		result, err = f(s)
		return err
	})
	return result, err
}

// qualify returns a subject or context in its normalized form, within the base URL's context.
func (r *request) qualify(scope string) string {
	if strings.HasPrefix(scope, ":.") || strings.HasPrefix(scope, state.AnyContext) {
		return state.Normalize(scope)
	}
	return schema.JoinSubject(r.context, scope)
}

// scope returns the subject or context in the path of a setting.
func (r *request) scope() string {
	if len(r.args) == 0 {
		return r.qualify("")
	}
	return r.qualify(r.args[0])
}

// resolve returns the subject in the path, or the one that it is an alias of.
func (r *request) resolve() (string, error) {
	return read(r, func(s *state.State) (string, error) { return s.Resolve(r.scope()), nil })
}

// subject is resolve for a client that may do op to the result.
func (r *request) subject(op auth.Operation) (string, error) {
	subject, err := r.resolve()
	if err != nil {
		return "", err
	}
	return subject, r.authorize(op, subject)
}

func (r *request) flag(name string) bool { return strings.EqualFold(r.query.Get(name), "true") }

// filter returns the filter that the parameter deleted asks for.
func (r *request) filter() state.Filter {
	if r.flag("deleted") {
		return state.LiveOrDeleted
	}
	return state.Live
}

// listFilter is filter for the endpoints that also have the parameter deletedOnly.
func (r *request) listFilter() state.Filter {
	if r.flag("deletedOnly") {
		return state.DeletedOnly
	}
	return r.filter()
}

// version returns the version number in the path, which may be [state.Latest].
func (r *request) version() (int32, error) {
	text := strings.TrimSpace(r.args[1])
	if strings.EqualFold(text, "latest") {
		return state.Latest, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 && int32(n) != state.Latest {
		return 0, state.Errorf(state.InvalidVersion, `The specified version '%s' is not a valid version id. Allowed values are between [1, 2^31-1] and the string "latest"`, text)
	}
	return int32(n), nil
}

// execute has the leader carry out a command for the client, and records it in the audit trail.
func (r *request) execute(c *state.Command) (state.Result, error) {
	c.Principal = r.principal()
	change := r.newChange(c)
	result, err := r.Registry.Execute(r.ctx, c)
	r.Audit.Record(r.ctx, change.entries(result, err)...)
	return result, err
}

// setBody waits for the memory to decode a body. With a byte order mark it may be UTF-16.
func (r *request) setBody(raw []byte) error {
	r.body = bytes.TrimSpace(raw)
	if len(r.body) > 0 && r.body[0] >= utf8.RuneSelf { // JSON begins with ASCII
		text, err := textfile.Decode("The request's body", raw)
		if err != nil {
			return state.Errorf(state.BadRequest, "%v.", err)
		}
		r.body = []byte(strings.TrimSpace(text))
	}
	values := int64(jsontree.CountValues(r.body))
	if values > maxValues {
		return state.Errorf(state.BodyTooLarge, "The request's body has more than %s JSON values. Use less metadata and fewer rules.", humanize.Count(maxValues))
	}
	return r.hold(r.Registry.Budget().Requests, copies*int64(len(r.body))+valueBytes*values)
}

// decode decodes the request's body.
func (r *request) decode(into any) error {
	if len(r.body) == 0 || string(r.body) == "null" {
		return state.Errorf(state.Unprocessable, "The request has no body. It needs a JSON object.")
	}
	err := json.Unmarshal(r.body, into)
	if errors.As(err, new(*json.UnmarshalTypeError)) {
		err = json.Unmarshal(coerce(r.body), into)
	}
	if err == nil {
		return nil
	}
	e, wrongType := errors.AsType[*json.UnmarshalTypeError](err)
	if !wrongType {
		return state.Errorf(state.BadRequest, "The request's body is invalid: %v.", err)
	}
	switch field := e.Field; field {
	case "":
		return state.Errorf(state.BadRequest, "The request's body is a JSON %s. It must be an object.", e.Value)
	case "schema":
		return state.Errorf(state.BadRequest, `The field "schema" is a JSON %s. It must be a string that holds the schema, with its quotes escaped.`, e.Value)
	default:
		return state.Errorf(state.BadRequest, "The field %q cannot be a JSON %s.", field, e.Value)
	}
}

// A list is a response that is a JSON array. Its items are made as they are sent.
type list iter.Seq[any]

// page returns the part of a list that the parameters offset and limit select, converted by f.
// Without a positive limit it is all the rest.
func page[T, U any](r *request, items []T, f func(T) U) (any, error) {
	var bounds [2]int
	for i, name := range []string{"offset", "limit"} {
		if text := r.query.Get(name); text != "" {
			var err error
			if bounds[i], err = strconv.Atoi(text); err != nil {
				return nil, state.Errorf(state.BadRequest, "The parameter %s is %q, and must be a number.", name, text)
			}
		}
	}
	items = items[min(max(bounds[0], 0), len(items)):]
	if bounds[1] > 0 {
		items = items[:min(bounds[1], len(items))]
	}
	items = slices.Clone(items) // a slow client retains only its page
	return list(func(yield func(any) bool) {
		for _, item := range items {
			if !yield(f(item)) {
				return
			}
		}
	}), nil
}

func same[T any](item T) T { return item }
