package console_test

import (
	"net/http"
	"testing"
)

// TestReassignRefusals: a reassignment that cannot work is refused by its preview. The tests in the
// browser move partitions.
func TestReassignRefusals(t *testing.T) {
	t.Parallel()
	topic := startWithRecords(t, 2, nil)
	for body, why := range map[string]string{
		`{"brokers":[1]}`: "name a partition", `{"partitions":[0]}`: "either", `{"partitions":[0],"brokers":[1],"cancel":true}`: "either",
	} {
		refused(t, topic+"/reassignments?dry_run", body, http.StatusBadRequest, why)
	}
	refused(t, topic+"/reassignments?dry_run", `{"partitions":[2],"brokers":[1]}`, http.StatusNotFound, "t-2")
	refused(t, topic+"/reassignments?dry_run", `{"partitions":[0],"brokers":[1,1]}`, http.StatusConflict, "once")
	refused(t, topic+"/reassignments?dry_run", `{"partitions":[0],"cancel":true}`, http.StatusConflict, "not being reassigned")
	refused(t, topic+"/reassignments?dry_run", `{"partitions":[0],"brokers":[1,9]}`, http.StatusConflict, "no broker 9")
	if c, _ := made[any](t, topic+"/reassignments", `{"partitions":[0,1],"brokers":[1]}`); c.Command != "ottla partition move t:0,1 --to 1 --no-wait" {
		t.Errorf("%+v", c)
	}
}
