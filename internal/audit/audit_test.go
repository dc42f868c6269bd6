package audit_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"ottla/internal/audit"
	"ottla/internal/auth"
)

func changes(e audit.Entry) string {
	b, _ := json.Marshal(e.Changes)
	return string(b)
}

func TestCompareHidesSecrets(t *testing.T) {
	var e audit.Entry
	e.Compare(map[string]string{"same": "1", "gone": "", "password": "old", "secret": "kept"}, map[string]string{"same": "1", "added": "2", "password": "new", "secret": "kept"},
		func(key string) bool { return key == "password" || key == "secret" })
	const want = `[{"name":"added","old":null,"new":"2"},{"name":"gone","old":"","new":null},{"name":"password","old":"[hidden]","new":"[hidden]"}]`
	if got := changes(e); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSanitizedIsBoundedText(t *testing.T) {
	hostile := "a\n\x1b[2J\u202e\xff" + strings.Repeat("€\x00", 5000)
	e := audit.New(audit.Alter, audit.Topic, hostile)
	e.Actor = audit.Actor{Principal: hostile, Address: hostile, ClientID: hostile, Via: hostile}
	for range 1000 {
		e.Add(hostile, nil, &hostile)
	}
	clean := e.Sanitized()
	if b, _ := json.Marshal(clean); len(b) > 32<<10 || len(clean.Changes) == 0 || len(clean.Changes)+clean.Omitted != 1000 {
		t.Errorf("%d bytes, %d changes, %d omitted", len(b), len(clean.Changes), clean.Omitted)
	}
	for _, text := range []string{clean.Principal, clean.Address, clean.ClientID, clean.Via, clean.Resource, clean.Topic, clean.Changes[0].Name, *clean.Changes[0].New} {
		if !strings.HasPrefix(text, `a\n\x1b[2J\u202e\xff€\x00`) || !utf8.ValidString(text) || strings.ContainsAny(text, "\n\x00") {
			t.Errorf("%.60q", text)
		}
	}
	if *e.Changes[0].New != hostile {
		t.Error("the original has changed")
	}
}

func TestOnlyNodesNamePersons(t *testing.T) {
	id := audit.ClientIDFor(&auth.Session{Principal: auth.Principal{Type: "User", Name: "vera at home"}, Host: "2001:db8::7"})
	isNode := func(ctx context.Context, op auth.Operation, _ auth.ResourceType, _ string) bool {
		return op == auth.ClusterAction && auth.IsQuiet(ctx) && auth.From(ctx).Principal.Name == "node"
	}
	for sender, want := range map[string]audit.Actor{
		"node": {Principal: "User:vera at home", Address: "2001:db8::7", ClientID: "ottla-console", Via: "User:node"},
		"eve":  {Principal: "User:eve", Address: "10.0.0.1", ClientID: id},
	} {
		ctx := auth.With(t.Context(), &auth.Session{Principal: auth.Principal{Type: "User", Name: sender}, Host: "10.0.0.1", ClientID: id})
		if got := audit.ActorOf(ctx, isNode); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestFilter(t *testing.T) {
	at := time.Unix(100, 0)
	e := audit.New(audit.Delete, audit.Topic, "shop.orders")
	e.Time, e.Principal = at, "User:vera"
	for want, filters := range map[bool][]audit.Filter{
		true:  {{}, {User: "vera"}, {User: "User:vera"}, {User: "v*"}, {Resource: "shop.*"}, {Topic: "shop.orders"}, {Type: audit.Topic}, {Action: "delete"}, {Search: "P.ORD"}, {Since: at, Until: at.Add(1)}},
		false: {{User: "ver"}, {Resource: "shop."}, {Topic: "search*"}, {Type: audit.Group}, {Action: "del"}, {Search: "vera"}, {Since: at.Add(1)}, {Until: at}, {SignIns: true}},
	} {
		for _, f := range filters {
			if f.Matches(&e) != want {
				t.Errorf("%+v matches: %v", f, !want)
			}
		}
	}
}

func TestShownTo(t *testing.T) {
	entry := func(action string, kind audit.Type, name, topic string, changed ...string) audit.Entry {
		e := audit.Entry{Action: action, Type: kind, Resource: name, Topic: topic}
		for _, c := range changed {
			e.Add(c, nil, new("1"))
		}
		return e
	}
	entries := []audit.Entry{
		entry("alter", audit.Topic, "t", "t", "retention.ms"), entry("trim", audit.Topic, "t", "t", "t:0"), entry("delete", audit.Topic, "u", "u"),
		entry("seek", audit.Group, "g", "", "t:0", "u:0"), entry("alter", audit.Group, "g", "", "t"), entry("create", audit.ACL, "t", "t", "acl"),
		entry("register", audit.Subject, "t-value", "t"), entry("create", audit.Table, "u", "u"), entry("abort", audit.Transaction, "x", ""),
		entry("alter", audit.Quota, "user=a", ""), entry("create", audit.User, "a", ""), entry("new", "of a later release", "t", ""),
	}
	names := map[auth.Operation]string{auth.Describe: "describe ", auth.DescribeConfigs: "configs "}
	for rights, want := range map[string]string{
		"":                                  "",
		"describe t":                        "topic t[] topic t[t:0] subject t-value[] ",
		"describe t,configs t,describe g":   "topic t[retention.ms] topic t[t:0] group g[t:0] group g[] subject t-value[] ",
		"describe g,configs g,describe x":   "group g[] group g[t] transaction x[] ",
		"describe kafka-cluster":            "user a[] of a later release t[] ",
		"describe kafka-cluster,describe t": "topic t[] topic t[t:0] acl t[acl] subject t-value[] user a[] of a later release t[] ",
		"configs kafka-cluster":             "quota user=a[] ",
	} {
		got := ""
		for _, e := range entries {
			shown, ok := e.ShownTo(func(op auth.Operation, _ auth.ResourceType, name string) bool {
				return slices.Contains(strings.Split(rights, ","), names[op]+name)
			})
			var changed []string
			for _, c := range shown.Changes {
				changed = append(changed, c.Name)
			}
			if ok {
				got += fmt.Sprintf("%s %s%v ", shown.Type, shown.Resource, changed)
			}
		}
		if got != want {
			t.Errorf("with %q:\n got %s\nwant %s", rights, got, want)
		}
	}
}
