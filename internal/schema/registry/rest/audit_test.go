package rest_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/schema/registry"
	"ottla/internal/schema/registry/rest"
)

// TestEveryWriteIsAudited fails for a new endpoint that writes, until it has a step.
func TestEveryWriteIsAudited(t *testing.T) {
	o, got, untested := optionsOf(newMemoryLog(), auth.AllowAll), "", rest.WritingRoutes()
	o.Audit = func(_ context.Context, entries ...audit.Entry) {
		for _, e := range entries {
			got += fmt.Sprintf("%s %s %s (%s)", e.Action, e.Type, e.Resource, e.Topic)
			for _, c := range e.Changes {
				got += fmt.Sprintf(" %s %s>%s", c.Name, *cmp.Or(c.Old, new("")), *cmp.Or(c.New, new("")))
			}
		}
	}
	for _, step := range [][2]string{
		{"POST /subjects/t-value/versions {\"schema\":`\"int\"`}", "register subject t-value (t) id >1 type >AVRO version >1"},
		{"POST /subjects/t-value/versions {\"schema\":`\"int\"`}", ""},
		{"POST /subjects/t-value/versions {\"schema\":`\"string\"`}", ""}, // it is incompatible
		{"POST /subjects/t-value/versions {\"schema\":`\"long\"`}", "register subject t-value (t) id 1>2 version 1>2"},
		{`PUT /config/t-value {"compatibility":"NONE","defaultMetadata":{"properties":{"key":"secret"}}}`,
			"set-config subject t-value (t) compatibilityLevel >NONE defaultMetadata >[hidden]"},
		{"DELETE /config/t-value", "delete-config subject t-value (t) compatibilityLevel NONE> defaultMetadata [hidden]>"},
		{`PUT /config {"compatibility":"FULL"}`, "set-config registry  () compatibilityLevel BACKWARD>FULL"},
		{"DELETE /config", "delete-config registry  () compatibilityLevel FULL>"},
		{`PUT /mode/t-value {"mode":"READONLY"}`, "set-mode subject t-value (t) mode >READONLY"},
		{"DELETE /mode/t-value", "delete-mode subject t-value (t) mode READONLY>"},
		{`PUT /mode {"mode":"READONLY"}`, "set-mode registry  () mode READWRITE>READONLY"},
		{"DELETE /mode", "delete-mode registry  () mode READONLY>"},
		{"DELETE /subjects/t-value/versions/2", "delete-version subject t-value (t) versions 2> permanent >false"},
		{"DELETE /subjects/t-value", "delete-subject subject t-value (t) versions 1> permanent >false"},
		{"DELETE /contexts/c", "delete-context registry :.c: ()"},
		{"POST /ottla/resume", "reserve registry  ()"},
		{`PUT /ottla/last-id {"id":50}`, "reserve-id registry  () last id 2>50"},
		{`PUT /ottla/last-id/:.c: {"id":9}`, "reserve-id registry :.c: () last id 0>9"},
	} {
		got = ""
		if _, response := send(rest.New(o), step[0]); got != step[1] {
			t.Errorf("%s: %s\n got %s\nwant %s", step[0], response, got, step[1])
		}
		untested = slices.DeleteFunc(untested, func(pattern string) bool {
			matches, _ := path.Match(pattern, strings.Join(strings.Fields(step[0])[:2], " "))
			return matches && got != ""
		})
	}
	if len(untested) > 0 {
		t.Errorf("no step shows an entry of the audit trail for %q", untested)
	}
}

const registration = "POST /subjects/t-value/versions {\"schema\":`\"int\"`}"

// auditedHandler returns the handler of one broker, which appends its entries to trail.
func auditedHandler(log registry.Log, trail *[]audit.Entry) *rest.Handler {
	o := optionsOf(log, auth.AllowAll)
	o.Audit = func(_ context.Context, entries ...audit.Entry) { *trail = append(*trail, entries...) }
	return rest.New(o)
}

// TestRacingRegistrations: producers register at their start, often the same schema at once. Only
// one of them makes a change.
func TestRacingRegistrations(t *testing.T) {
	var trail []audit.Entry
	log := newMemoryLog()
	first, lagging := auditedHandler(log, &trail), auditedHandler(log, &trail)
	send(lagging, "GET /subjects")
	for _, h := range []*rest.Handler{first, lagging} {
		if status, response := send(h, registration); status != 200 || len(trail) != 1 {
			t.Errorf("the response is %s, and the trail has %+v", response, trail)
		}
	}
}

// A deposedLog stores one batch, but loses its leadership before it learns that.
type deposedLog struct {
	*memoryLog
	isReelected bool
}

func (l deposedLog) Leadership() (int32, bool) { return 0, l.end == 0 || l.isReelected }

func (l deposedLog) Append(ctx context.Context, batch []byte, epoch int32) (int64, error) {
	_, err := l.memoryLog.Append(ctx, batch, epoch)
	return 0, cmp.Or(err, errors.New("the replica no longer leads"))
}

// TestRepeatedRegistration: the first attempt takes effect, and the next finds either no leader or
// the schema.
func TestRepeatedRegistration(t *testing.T) {
	for _, isReelected := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var trail []audit.Entry
			_, response := send(auditedHandler(deposedLog{newMemoryLog(), isReelected}, &trail), registration)
			if len(trail) != 1 || trail[0].Unconfirmed == isReelected {
				t.Errorf("the response is %s, and the trail has %+v", response, trail)
			}
		})
	}
}
