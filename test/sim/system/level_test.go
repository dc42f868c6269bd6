//go:build slow

package system

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/tiered"
)

// awaitLevel waits until the object store has nothing of deleted topics, and __remote_log_metadata
// has no more records than a few for each stored segment.
func awaitLevel(r *run, _ step) {
	c := r.newClient()
	defer c.close()
	_ = c.retry("level off", func() error {
		live, objects := r.history.livePartitions(), 0
		for o, err := range r.store.get().List(r.ctx, "") {
			if err != nil {
				return err
			}
			objects++
			inFolder := func(p *partition) bool {
				return strings.HasPrefix(o.Name, tiered.SegmentName{Topic: p.topicName, TopicID: p.topicID}.TopicFolder())
			}
			if !strings.HasPrefix(o.Name, "ottla-clusters/") && !slices.ContainsFunc(live, inFolder) {
				return fmt.Errorf("the store keeps %s", o.Name)
			}
		}
		states, err := c.metadata(r.machines[0].id)
		for id := range states {
			if id.topicName != records.RemoteTopic {
				continue
			}
			start, startErr := c.listOffset(&partition{partitionID: id}, earliestOffset)
			end, endErr := c.listOffset(&partition{partitionID: id}, latestOffset)
			if err = errors.Join(err, startErr, endErr); err == nil && end-start > int64(100+2*objects) {
				return fmt.Errorf("%v keeps the offsets [%d, %d) for %d objects", id, start, end, objects)
			}
		}
		return err
	})
}

// expectPurged fails the run if compaction would keep a record of a permanently deleted subject in
// _schemas, which must fit into one fetch.
func expectPurged(r *run, _ step) {
	c := r.newSchemaClient(nil)
	defer c.close()
	var keys map[string]bool
	_ = c.retry("read "+records.SchemasTopic, func() (err error) {
		keys, err = c.liveSchemaKeys()
		return err
	})
	purged := get(r.history, func() []registered { return r.schemas.purged })
	if len(keys) == 0 || len(purged) == 0 {
		r.fail("stuck", "%s has %d keys, and %d subjects were deleted", records.SchemasTopic, len(keys), len(purged))
	}
	for key := range keys {
		if slices.ContainsFunc(purged, func(s registered) bool { return strings.Contains(key, `"subject":"`+s.name+`"`) }) {
			r.fail("growth", "%s keeps the record %s", records.SchemasTopic, key)
		}
	}
}

// liveSchemaKeys returns the keys of _schemas whose last record is no tombstone.
func (c *schemaClient) liveSchemaKeys() (map[string]bool, error) {
	p, err := c.schemasPartition()
	if err != nil {
		return nil, err
	}
	resp, err := callLeader[*kmsg.FetchResponse](c.client, p, fetchRequest(p, 0, 0))
	if err != nil {
		return nil, err
	}
	keys := map[string]bool{}
	for rest := resp.Topics[0].Partitions[0].RecordBatches; len(rest) > 0; {
		h, err := record.ParseHeader(rest)
		must(err)
		must(record.Iterate(rest[:h.Size()], func(rec record.Record) error {
			if keys[string(rec.Key)] = true; rec.Value == nil {
				delete(keys, string(rec.Key))
			}
			return nil
		}))
		rest = rest[h.Size():]
	}
	return keys, nil
}
