package state

import (
	"crypto/md5"
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/schema"
)

func rec(key, value string) Record {
	if value == "" {
		return Record{Key: []byte(key)}
	}
	return Record{[]byte(key), []byte(value)}
}

func (tp *topic) mustExecute(t *testing.T, c Command) Result {
	t.Helper()
	result, err := tp.execute(t, c)
	if err != nil {
		t.Fatalf("%+v: %v", c, err)
	}
	return result
}

func register(subject, text string) Command {
	return Command{Op: Register, Scope: subject, Submission: Submission{Content: Content{Text: text}}}
}

// Compaction compares keys byte for byte, so these must be Confluent's for the way back.
func TestRecords(t *testing.T) {
	tp := &topic{State: New()}
	for _, c := range []Command{
		register(":.c:<a>", `{"type": "int"}`),
		{Op: SetConfig, Config: ConfigPatch{"compatibilityLevel": json.RawMessage(`"full"`)}},
		{Op: SetMode, Scope: "b", Mode: Import},
		{Op: DeleteSubject, Scope: ":.c:<a>"},
		{Op: DeleteSubject, Scope: ":.c:<a>", Permanent: true},
	} {
		tp.mustExecute(t, c)
	}
	var got []string
	for _, r := range tp.log {
		got = append(got, fmt.Sprintf("%s %s", r.Key, r.Value))
	}
	digest := md5.Sum([]byte(`"int"`))
	want := []string{
		`{"keytype":"CONTEXT","tenant":"default","context":".c","magic":0} {"tenant":"default","context":".c"}`,
		`{"keytype":"SCHEMA","subject":":.c:<a>","version":1,"magic":1} {"subject":":.c:<a>","version":1,"id":1,"md5":` + string(marshal(digest[:])) + `,"schema":"\"int\"","deleted":false}`,
		`{"keytype":"CONFIG","magic":0} {"compatibilityLevel":"FULL"}`,
		`{"keytype":"MODE","subject":"b","magic":0} {"subject":"b","mode":"IMPORT"}`,
		`{"keytype":"DELETE_SUBJECT","subject":":.c:<a>","magic":0} {"subject":":.c:<a>","version":1}`,
		`{"keytype":"NOOP","subject":":.c:","magic":0} {"highestId":1}`,
		`{"keytype":"SCHEMA","subject":":.c:<a>","version":1,"magic":1} `,
		`{"keytype":"NOOP","subject":"ottla-removed 1 ef524ea1-b91e-7317-3d93-8ade36c1db32 1 :.c:<a>","magic":0} `,
		`{"keytype":"DELETE_SUBJECT","subject":":.c:<a>","magic":0} `,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestKeysInAnotherSpellingAreDeletedToo(t *testing.T) {
	tp := &topic{State: New()}
	tp.append(t,
		rec(`{"subject":"a","version":1,"magic":1,"keytype":"SCHEMA"}`, `{"subject":"a","version":1,"id":5,"schema":"\"int\""}`),
		rec(`{"keytype":"CONFIG","subject":null,"magic":0}`, `{"compatibilityLevel":"NONE"}`))
	tp.mustExecute(t, Command{Op: DeleteVersion, Scope: "a", Number: 1})
	tp.mustExecute(t, Command{Op: DeleteVersion, Scope: "a", Number: 1, Permanent: true})
	tp.mustExecute(t, Command{Op: DeleteConfig})
	tp = tp.compacted(t, len(tp.log))
	if subjects, _ := tp.Size(); subjects != 0 || tp.ConfigInForce("").Level != DefaultLevel {
		t.Errorf("after compaction the topic has %s", tp.log)
	}
}

func TestDeletionByAnotherRegistryIsReserved(t *testing.T) {
	tp := &topic{State: New()}
	const key = `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`
	tp.append(t, rec(key, `{"subject":"a","version":1,"id":5,"schema":"\"int\""}`), rec(key, ""))
	if !tp.NeedsRepair() {
		t.Fatal("compaction would remove the highest id")
	}
	tp.mustExecute(t, Command{Op: Reserve})
	tp = tp.compacted(t, len(tp.log))
	if id := tp.mustExecute(t, register("b", `"long"`)).Version.ID; id != 6 || tp.NeedsRepair() {
		t.Errorf("the next id is %d", id)
	}
}

func TestRecordsOfOtherRegistries(t *testing.T) {
	tp := &topic{State: New()}
	tp.append(t,
		rec(`{"keytype":"NOOP","magic":0}`, ""),
		rec(`{"keytype":"ASSOC","tenant":"default","magic":0}`, `{"guid":"x"}`),
		rec(`{"keytype":"SCHEMA","subject":"old","version":1,"magic":0}`, `{"subject":"old","version":1,"id":1,"schema":"\"int\"","deleted":true}`),
		rec(`{"keytype":"CLEAR_SUBJECT","magic":0}`, `{}`),
		rec(`{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`,
			`{"subject":"a","version":1,"id":1,"md5":"AAECAwQFBgcICQoLDA0ODw==","offset":3,"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"f\",\"type\":\"int\",\"default\":\"invalid\"}]}"}`))
	v, err := tp.Version("a", Latest, Live)
	if err != nil || v.GUID.String() != "00010203-0405-0607-0809-0a0b0c0d0e0f" || len(tp.Subjects("", LiveOrDeleted)) != 1 {
		t.Fatalf("got %+v, %v", v, err)
	}
	// Its producers still register it, although a new schema could not have that default.
	if id := tp.mustExecute(t, register("a", " "+v.Text)).Version.ID; id != 1 {
		t.Errorf("it has the id %d", id)
	}
	if _, err := tp.execute(t, register("b", v.Text)); err == nil {
		t.Error("a new subject accepts an invalid default")
	}

	change, _ := Decode(rec(`{"keytype":"SCHEMA","subject":"b","version":1,"magic":1}`, `{"subject":"b","version":1,"id":1,"schema":"\"long\""}`), 0)
	if err := tp.Apply(change); err == nil || tp.subjects["b"] != nil {
		t.Errorf("a second schema for an id gives %v", err)
	}
}

// Karapace stores texts with sorted keys, and deletes with an empty value.
func TestRecordsOfKarapace(t *testing.T) {
	const sorted, sent = `{"title":"T","type":"object"}`, `{"type":"object","title":"T"}`
	key := func(subject string) string {
		return `{"keytype":"SCHEMA","subject":"` + subject + `","version":1,"magic":1}`
	}
	tp := &topic{State: New()}
	tp.append(t,
		rec(key("taken"), `{"subject":"taken","version":1,"id":1,"schemaType":"JSON","schema":`+string(marshal(sorted))+`}`),
		rec(key("gone"), `{"subject":"gone","version":1,"id":2,"schema":"\"int\"","deleted":true}`),
		Record{Key: []byte(key("gone")), Value: []byte{}})
	if tp.subjects["gone"] != nil {
		t.Error("an empty value deletes nothing")
	}
	c := register("imported", sorted)
	c.Submission.Type, c.Submission.ID = schema.JSON, 3
	tp.mustExecute(t, Command{Op: SetMode, Scope: c.Scope, Mode: Import})
	tp.mustExecute(t, c)
	tp.mustExecute(t, Command{Op: DeleteMode, Scope: c.Scope})
	for subject, want := range map[string]int32{"taken": 1, "imported": 3} {
		c := register(subject, sent)
		c.Submission.Type = schema.JSON
		if id := tp.mustExecute(t, c).Version.ID; id != want {
			t.Errorf("the producer of %s gets the id %d, want %d", subject, id, want)
		}
	}
}

func TestDecisionEndsWhenDone(t *testing.T) {
	tp, done := &topic{State: New()}, make(chan struct{})
	tp.mustExecute(t, register("a", `"int"`))
	close(done)
	c := register("a", `"long"`)
	c.Done = done
	_, err := tp.execute(t, c)
	if e, ok := errors.AsType[*Error](err); !ok || e.Code != TimedOut {
		t.Errorf("got %v", err)
	}
}

func TestGUID(t *testing.T) {
	c := Content{
		Text: "T", References: []Reference{{"n", "s", 2}},
		Metadata: &Metadata{Tags: map[string][]string{"p": {"z", "y"}}, Properties: map[string]string{"l": "2", "k": "1"}, Sensitive: []string{"k"}},
		RuleSet:  &RuleSet{Domain: []Rule{{Name: "r", Type: "CEL", Expr: "e", Disabled: true}}},
	}.sorted()
	if want := schema.GUID(md5.Sum([]byte("Tns\x00\x00\x00\x02\x01pyzk1l2k\x01rTRANSFORMWRITEREADCELe\x01"))); c.guid() != want {
		t.Errorf("got %s, want %s", c.guid(), want)
	}
}
