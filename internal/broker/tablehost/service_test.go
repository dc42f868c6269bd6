package tablehost_test

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/metadata"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/table"
	"ottla/test/testnode"
)

func TestSwapIsFencedAndDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newCluster(t, 1, nil), t.Context()
		c.createTopic(1, nil)
		if c.nodes[0].Problems(); c.engines[0].Host() != nil {
			t.Error("a broker without tables has made an engine")
		}
		first := c.do(protocol.CreateTable, "t")
		if !strings.Contains(first.Placement.Location, "/data-tables/ottla/t-") {
			t.Errorf("the table is at %s, not beside the log directory", first.Placement.Location)
		}
		a, b := first.Placement.Location+"/a", first.Placement.Location+"/b"
		conflicts := func(what string, d *table.Definition, old string) {
			t.Helper()
			if err := c.engines[0].Host().Controller.Swap(ctx, d, old, b); !errors.Is(err, table.ErrConflict) {
				t.Errorf("a swap %s: %v", what, err)
			}
		}
		for range 2 { // as after a lost response
			c.ok(c.engines[0].Host().Controller.Swap(ctx, first, "", a))
		}
		conflicts("from an old pointer", first, "")
		conflicts("during a pause", c.do(protocol.PauseTable, "t"), a)
		resumed := c.do(protocol.ResumeTable, "t")
		conflicts("that began before a pause", first, a)

		c.stop(0)
		c.start(0)
		if got, err := c.engines[0].Host().Controller.Pointer(ctx, resumed); got != a || len(c.engines[0].Assigned()) != 1 {
			t.Errorf("after a restart: pointer %q, %v, assignments %v", got, err, c.engines[0].Assigned())
		}
		snapshot := metadata.NewDelta(metadata.Empty)
		c.nodes[0].View().Image().Snapshot(func(m records.Message) { c.ok(snapshot.Replay(m)) })
		if got := snapshot.Apply(1, 1).Table("t"); !reflect.DeepEqual(got, resumed) {
			t.Errorf("a snapshot has %+v, want %+v", got, resumed)
		}

		c.do(protocol.DeleteTable, "t")
		if second := c.do(protocol.CreateTable, "t"); second.Placement.Location == first.Placement.Location || second.Pointer != "" {
			t.Errorf("the successor of a table is %+v", second)
		}
		conflicts("of a deleted table", resumed, "")
	})
}

func TestRemedyAnswersOnePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.createTopic(1, nil)
		created := c.do(protocol.CreateTable, "t")
		pause := func(d *table.Definition, evidence string) error {
			return c.engines[0].Host().Controller.Pause(t.Context(), d, table.Pause{Cause: protocol.TableGap, Evidence: evidence, Message: strings.Repeat("€", 2000)})
		}
		resume := func(d *table.Definition, remedy protocol.TableRemedy) error {
			return c.alter("admin", protocol.AlterTableRequest{Op: protocol.ResumeTable, Spec: d.Spec, Remedy: remedy, TableVersion: d.Version})
		}
		c.ok(resume(created, protocol.AcceptGap)) // in advance
		c.ok(pause(created, "one"))
		paused := c.do(protocol.PauseTable, "t") // keeps the cause
		if !slices.ContainsFunc(c.nodes[0].Problems(), func(p health.Problem) bool {
			return p.Kind == health.TablePaused && strings.Contains(p.Means, "--accept-gap")
		}) {
			t.Errorf("the problems are %+v", c.nodes[0].Problems())
		}
		c.refused("another cause's remedy", resume(paused, protocol.SkipRecord), kerr.InvalidRequest)
		c.ok(resume(paused, protocol.AcceptGap))
		if err := pause(created, "one"); !errors.Is(err, table.ErrConflict) {
			t.Errorf("a stale writer's pause: %v", err)
		}
		c.ok(pause(c.table("t"), "two"))
		c.refused("the remedy for an earlier pause", resume(paused, protocol.AcceptGap), kerr.InvalidUpdateVersion)
		if d := c.do(protocol.ResumeTable, "t"); len(d.Accepted) != 1 || !d.Accepts(protocol.TableGap, "one") || d.Accepts(protocol.TableGap, "two") {
			t.Errorf("accepted: %+v", d.Accepted)
		}
	})
}

func TestAccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS;User:admin"})
		for user, ops := range map[string][]kadm.ACLOperation{"owner": {kadm.OpRead, kadm.OpAlterConfigs}, "reader": {kadm.OpRead}, "tuner": {kadm.OpDescribe, kadm.OpAlterConfigs}} {
			_, err := c.admin.CreateACLs(t.Context(), kadm.NewACLs().Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:"+user).Operations(ops...))
			c.ok(err)
		}
		c.createTopic(1, nil)
		try := func(user string, op protocol.TableOp, s protocol.TableSpec) error {
			return c.alter(user, protocol.AlterTableRequest{Op: op, Spec: s})
		}
		c.ok(try("owner", protocol.CreateTable, spec("t")))
		for _, user := range []string{"reader", "tuner"} {
			for _, op := range []protocol.TableOp{protocol.CreateTable, protocol.UpdateTable, protocol.PauseTable, protocol.ResumeTable, protocol.RebuildTable, protocol.FinishRebuild, protocol.CancelRebuild, protocol.DeleteTable} {
				c.refused(fmt.Sprint(op, " by ", user), try(user, op, spec("t")), kerr.TopicAuthorizationFailed)
			}
		}
		typed := spec("t_typed")
		typed.Subject = "other-value"
		c.refused("another topic's subject", try("owner", protocol.CreateTable, typed), kerr.TopicAuthorizationFailed)
		c.refused("another topic's name", try("owner", protocol.CreateTable, spec("trades")), kerr.ClusterAuthorizationFailed)
		c.refused("a client's swap", try("admin", protocol.SwapPointer, spec("t")), kerr.InvalidRequest)
		c.settle()
		c.ok(c.engines[0].Host().Controller.Swap(t.Context(), c.table("t"), "", c.table("t").Placement.Location+"/a"))

		sees := func(user string, describes, reads bool) {
			t.Helper()
			ctx, w := testnode.As(t, user), httptest.NewRecorder()
			c.nodes[0].ServeTableCatalog(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/namespaces", nil))
			described := c.nodes[0].Broker().Tables.Describe(ctx, new(protocol.DescribeTablesRequest)).Tables
			if len(described) == 1 != describes || w.Body.String() == "t\n" != reads {
				t.Errorf("%s describes %d tables, and reads %q", user, len(described), w.Body)
			}
		}
		sees("reader", true, true)
		sees("tuner", true, false)
		sees("stranger", false, false)
		for _, user := range []string{"owner", "reader", "tuner"} {
			d := c.nodes[0].Broker().Tables.Describe(testnode.As(t, user), new(protocol.DescribeTablesRequest)).Tables[0]
			if d.Status.Problem == "" || d.Status.Problem == storeError != (user == "owner") {
				t.Errorf("%s sees the problem %q", user, d.Status.Problem)
			}
		}

		_, err := c.admin.DeleteTopic(t.Context(), "t")
		c.ok(err)
		c.createTopic(1, nil)
		sees("reader", false, false)
		sees("admin", true, true)
		c.refused("the new topic's owner", try("owner", protocol.DeleteTable, spec("t")), kerr.ResourceNotFound)
		c.refused("a resume", try("admin", protocol.ResumeTable, spec("t")), kerr.InvalidRequest)
		if a := c.engines[0].Assigned(); len(a) != 1 || a[0].Partitions != 0 {
			t.Errorf("the assignments after the topic was recreated: %+v", a)
		}
	})
}

func TestEachTableHasOneWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, sharedStore)
		c.createTopic(1, nil)
		for i := range 100 {
			c.ok(c.alter("admin", protocol.AlterTableRequest{Op: protocol.CreateTable, Spec: spec(fmt.Sprint("t_", i))}))
		}
		c.refused("one table too many", c.alter("admin", protocol.AlterTableRequest{Op: protocol.CreateTable, Spec: spec("t")}), kerr.PolicyViolation)
		writers := func(brokers int) map[string]int {
			c.settle()
			byTable, count := map[string]int{}, 0
			for i, e := range c.engines[:brokers] {
				if count += len(e.Assigned()); len(e.Assigned()) == 0 {
					t.Errorf("broker %d writes nothing", i)
				}
				for _, a := range e.Assigned() {
					byTable[a.ID] = i
				}
			}
			if count != 100 || len(byTable) != 100 {
				t.Errorf("%d brokers have %d assignments of %d tables", brokers, count, len(byTable))
			}
			return byTable
		}
		before := writers(3)
		c.stop(2)
		for id, writer := range writers(2) {
			if before[id] != 2 && before[id] != writer {
				t.Errorf("a table has moved from broker %d to %d", before[id], writer)
			}
		}
	})
}

func TestStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := map[string]string{"ottla.table.catalog.url": "http://127.0.0.1:1/", "ottla.table.catalog.token": "secret"}
		maps.Copy(settings, sharedStore)
		c := newCluster(t, 1, settings)
		c.createTopic(1, nil)
		d := *c.do(protocol.CreateTable, "t")
		stores := c.engines[0].Host().Stores
		for location, want := range map[string]string{
			d.Placement.Location: strings.TrimPrefix(d.Placement.Location, "s3://lake/tables/"), "s3://lake/tables/a/b/": "a/b",
			"s3://lake/tables": "", "s3://lake/tables2/a": "", "s3://lake/tables/../a": "", "file:///tables/a": "",
		} {
			if _, prefix, err := stores.Open(&d, location); prefix != want || err != nil != (want == "") {
				t.Errorf("%s has the prefix %q, %v; want %q", location, prefix, err, want)
			}
		}
		if got := stores.ReaderConfig(&d); got["s3.endpoint"] != "http://127.0.0.1:1" || got["s3.region"] != "r" {
			t.Errorf("readers get %v", got)
		}
		if got, err := stores.Credentials(&d); got.Token != "secret" {
			t.Errorf("the configured catalog gets %+v, %v", got, err)
		}
		d.Placement.Catalog = "http://127.0.0.1:2"
		if got, err := stores.Credentials(&d); err == nil {
			t.Errorf("an earlier catalog gets %+v", got)
		}
	})
}

func TestCreationNeedsEngine(t *testing.T) {
	n := testnode.Start(t, testnode.NewDisk(t), nil)
	resp := testnode.Ask[*protocol.AlterTableResponse](testnode.Dial(t, n), &protocol.AlterTableRequest{Op: protocol.CreateTable, Spec: spec("t")})
	if !strings.Contains(resp.ErrorMessage, "need the ottla command") {
		t.Errorf("%+v", resp)
	}
}
