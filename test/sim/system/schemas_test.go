//go:build slow

package system

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/schema"
)

const (
	registryPort = ":8081"
	// registryTimeout is how long an HTTP client waits. The registry gives up a write before that.
	registryTimeout = 12 * time.Second
	// validatedTopic checks the content of values. Their subject is the name of their record.
	validatedTopic = "validated"
)

// A schemaHistory is what the registry has told its clients. history.mu guards it.
type schemaHistory struct {
	names     int              // of schemas so far
	byID      map[int32]string // the name of the schema, of each id that a client has learned
	kept      []registered     // acknowledged, and never to be deleted permanently
	purged    []registered     // whose permanent deletion was acknowledged
	validated *partition       // constant once the steps start
}

// A registered is an Avro record with one int, which is registered under its name.
type registered struct {
	name string
	id   int32
}

func schemaText(name string) string {
	return `{"type":"record","name":"` + name + `","fields":[{"name":"n","type":"int"}]}`
}

// prepareRegistry registers a first schema, has _schemas compacted often, and creates the topic
// with validation.
func (r *run) prepareRegistry() {
	r.schemas = &schemaHistory{byID: map[int32]string{}}
	c := r.newSchemaClient(nil)
	defer c.close()
	if s, err := c.registerNew(); err == nil {
		c.keep(s)
	}
	c.admin(alterConfigs(kmsg.ConfigResourceTypeTopic, records.SchemasTopic, map[string]string{"internal.segment.bytes": "1000"}))
	c.admin(&kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMillis, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: validatedTopic, NumPartitions: 1, ReplicationFactor: int16(min(r.brokers, 3)), Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: "ottla.value.schema.content.validation", Value: new("true")},
			{Name: "confluent.value.subject.name.strategy", Value: new(config.RecordNameStrategy)},
		},
	}}}, kerr.TopicAlreadyExists)
	r.schemas.validated = &partition{}
	_ = c.retry("find topic "+validatedTopic, func() error {
		states, err := c.metadata(c.anyBroker())
		for id := range states {
			if id.topicName == validatedTopic {
				r.schemas.validated.partitionID = id
				return nil
			}
		}
		return errors.Join(err, errors.New("the broker does not know the topic"))
	})
}

func (r *run) registryLeader() *machine { return r.leaderOf(records.SchemasTopic) }

// leaderOf returns the leader of a topic with one partition as last seen by a client, or else the
// first broker.
func (r *run) leaderOf(topic string) *machine {
	return r.machine(get(r.history, func() int32 {
		for id, s := range r.history.latest {
			if id.topicName == topic && s.leader > 0 {
				return s.leader
			}
		}
		return 1
	}))
}

// drawSchemaClients gives a registry its clients. Without steady registrations, the highest id is
// mostly that of a deleted schema.
func (d *draw) drawSchemaClients() {
	if !d.registry {
		return
	}
	for _, verb := range strings.Fields(pick(d, "register register alias read-schemas", "register delete-schemas read-schemas", "delete-schemas")) {
		d.addStep(0, verb, fmt.Sprintf("for=%v every=%s", d.length, pick(d, "400ms", "1s"))+when(d.chance(60), " http=true"))
	}
}

func drawSchemaClient(d *draw) string {
	return when(d.registry, fmt.Sprintf("for=%v every=300ms", d.span())+when(d.chance(50), " http=true"))
}

// registerSchemas registers a schema "every" so often, a new one or one that was acknowledged
// before. It then uses the id at once: at another broker, or in a record. With "http" it sends
// HTTP requests, and otherwise CallSchemaRegistry. With "node" it registers only new schemas there.
func registerSchemas(r *run, s step) {
	c := r.newSchemaClient(s.args)
	defer c.close()
	if s.text("node") != "" {
		c.pinned = r.target(s).id
	}
	r.during(s, s.duration("every"), func() bool {
		if c.pinned == 0 && c.rng.IntN(4) == 0 {
			c.registerAgain()
			return true
		}
		added, err := c.registerNew()
		if err != nil {
			return false
		}
		if c.keep(added); c.rng.IntN(3) == 0 {
			c.produceWith(added)
		} else {
			_ = c.checkServed(c.anyBroker(), added) // a broker may be unavailable
		}
		return true
	})
}

// readSchemas reads the newest schema at a random broker "every" so often. It also asks for the
// next id: once a broker has served that, it must never name another schema.
func readSchemas(r *run, s step) {
	c := r.newSchemaClient(s.args)
	defer c.close()
	r.during(s, s.duration("every"), func() bool {
		broker := c.anyBroker()
		newest := get(r.history, func() registered { return r.schemas.kept[len(r.schemas.kept)-1] })
		if c.checkServed(broker, newest) != nil {
			return true
		}
		var next struct{ Name string }
		if resp, err := c.request(broker, "GET", fmt.Sprint("/schemas/ids/", newest.id+1), ""); err == nil && resp.Code == 0 {
			must(json.Unmarshal([]byte(resp.Schema), &next))
			c.learn(broker, registered{next.Name, newest.id + 1})
		}
		return true
	})
}

// deleteSchemas registers a schema "every" so often, and deletes it: softly, and then mostly also
// permanently; always with "permanent". It follows that with settings that fill a segment, so that
// compaction removes the highest id. With "version" it deletes the version, and not the subject.
func deleteSchemas(r *run, s step) {
	c := r.newSchemaClient(s.args)
	defer c.close()
	r.during(s, s.duration("every"), func() bool {
		added, err := c.registerNew()
		if err != nil {
			return false
		}
		permanent := s.bool("permanent") || c.rng.IntN(4) > 0
		if c.delete(added, when(s.bool("version"), "/versions/latest"), permanent) != nil {
			return false
		}
		if !permanent {
			c.keep(added) // its id is still served
			return true
		}
		r.history.update(func() { r.schemas.purged = append(r.schemas.purged, added) })
		c.fillSegment()
		return true
	})
}

// registerDeleted registers a schema at a "node", and "after" some time deletes it permanently at
// the leader. It then registers it at that node again, which must not respond with the deleted id.
func registerDeleted(r *run, s step) {
	c := r.newSchemaClient(s.args)
	defer c.close()
	c.pinned = r.target(s).id
	added, err := c.registerNew()
	if err != nil || !r.sleep(s.duration("after")) {
		return
	}
	for _, query := range []string{"", "?permanent=true"} {
		if resp, err := c.request(r.registryLeader().id, "DELETE", "/subjects/"+added.name+query, ""); err != nil || resp.Code != 0 {
			r.fail("stuck", "the script cannot delete schema %s: %s, error %v", added.name, resp.body, err)
			return
		}
	}
	if again, err := c.register(added.name, added.name); err == nil && again == added {
		c.violate("schema-lost", "node %d gives schema %s the id %d, which was deleted permanently", c.pinned, added.name, added.id)
	}
}

// fillSegment writes settings that nothing depends on, so that compaction reaches earlier records.
func (c *schemaClient) fillSegment() {
	for range 2 {
		_, _ = c.request(c.anyBroker(), "PUT", "/config/filler", fmt.Sprintf(`{"compatibilityGroup":"%0600d"}`, 0))
	}
}

// A schemaClient calls the registry at random brokers.
type schemaClient struct {
	*client
	rng    *rand.Rand
	http   bool
	pinned int32 // the broker that gets all registrations; 0 for none
}

func (r *run) newSchemaClient(a args) *schemaClient {
	c := r.newClient()
	return &schemaClient{client: c, rng: rand.New(rand.NewPCG(a.rand().Uint64(), uint64(c.number))), http: a.bool("http")}
}

func (c *schemaClient) anyBroker() int32 { return int32(1 + c.rng.IntN(c.brokers)) }

// schemasPartition looks up the partition of _schemas. The history does not have its records.
func (c *schemaClient) schemasPartition() (*partition, error) {
	states, err := c.metadata(c.anyBroker())
	for id := range states {
		if id.topicName == records.SchemasTopic {
			return &partition{partitionID: id}, nil
		}
	}
	return nil, errors.Join(err, errors.New("the broker does not know the topic"))
}

// violate fails the run, unless damage beyond the budget may have cost _schemas records.
func (c *schemaClient) violate(kind, format string, a ...any) {
	if !c.history.isBeyondBudget() {
		c.fail(kind, format, a...)
	}
}

// A registryResponse has the fields of the registry's responses that the test reads.
type registryResponse struct {
	ID, MaxID int32
	Schema    string
	Code      int `json:"error_code"` // 0 after success
	Message   string
	body      string
}

// request sends a request once. A response with a status of 500 or above is an error.
func (c *schemaClient) request(broker int32, method, uri, body string) (resp registryResponse, err error) {
	var status int
	var text []byte
	if c.http {
		status, text, err = c.requestByHTTP(broker, method, uri, body)
	} else {
		var r *protocol.CallSchemaRegistryResponse
		if r, err = call[*protocol.CallSchemaRegistryResponse](c.client, broker, &protocol.CallSchemaRegistryRequest{Method: method, URI: uri, Body: []byte(body)}); err == nil {
			status, text = int(r.Status), r.Body
		}
	}
	resp.body = string(text)
	switch {
	case err == nil && status >= http.StatusInternalServerError:
		err = fmt.Errorf("%s %s at node %d: %s", method, uri, broker, text)
		if strings.Contains(resp.body, "another registry") {
			c.violate("false-alarm", "%v", err)
		}
	case err == nil && strings.HasPrefix(resp.body, "{"):
		must(json.Unmarshal(text, &resp))
	}
	return resp, err
}

func (c *schemaClient) requestByHTTP(broker int32, method, uri, body string) (status int, text []byte, err error) {
	req, err := http.NewRequestWithContext(c.ctx, method, "http://"+c.machine(broker).host+registryPort+uri, strings.NewReader(body))
	must(err)
	return c.roundTrip(req, registryTimeout)
}

func (c *schemaClient) newName() string {
	return get(c.history, func() string {
		c.schemas.names++
		return fmt.Sprint("s", c.schemas.names)
	})
}

func (c *schemaClient) registerNew() (registered, error) {
	name := c.newName()
	return c.register(name, name)
}

// registerAgain registers a schema that was acknowledged, under its own subject or another.
func (c *schemaClient) registerAgain() {
	old := get(c.history, func() registered { return pick(c.rng, c.schemas.kept...) })
	if again, err := c.register(pick(c.rng, old.name, "copy-"+old.name), old.name); err == nil && again != old {
		c.violate("schema-lost", "schema %s had the id %d, and now gets %d", old.name, old.id, again.id)
	}
}

// register registers the schema of a name in the default context, and notes its id.
func (c *schemaClient) register(subject, name string) (registered, error) {
	id, broker, err := c.assignID(subject, name)
	if err != nil {
		return registered{}, err
	}
	c.learn(broker, registered{name, id})
	return registered{name, id}, nil
}

// assignID registers the schema of a name until a broker acknowledges that. Like a real client, it
// mostly retries at the same broker.
func (c *schemaClient) assignID(subject, name string) (id, broker int32, err error) {
	var resp registryResponse
	broker = cmp.Or(c.pinned, c.anyBroker())
	err = c.retry("register "+name, func() (err error) {
		if resp, err = c.request(broker, "POST", "/subjects/"+subject+"/versions", fmt.Sprintf(`{"schema":%q}`, schemaText(name))); err != nil {
			broker = pick(c.rng, broker, cmp.Or(c.pinned, c.anyBroker()))
		}
		return err
	})
	if err == nil && resp.Code != 0 {
		err = errors.New(resp.Message)
		c.violate("refused", "node %d refuses schema %s: %v", broker, name, err)
	}
	if err == nil {
		c.logf("node %d gives schema %s the id %d", broker, name, resp.ID)
	}
	return resp.ID, broker, err
}

// learn notes the id that a broker has told for a schema.
func (c *schemaClient) learn(broker int32, s registered) {
	var other string
	c.history.update(func() { other, c.schemas.byID[s.id] = c.schemas.byID[s.id], s.name })
	if other != "" && other != s.name {
		c.violate("two-schemas", "node %d gives schema %s the id %d, which %s has had", broker, s.name, s.id, other)
	}
}

func (c *schemaClient) keep(s registered) {
	c.history.update(func() { c.schemas.kept = append(c.schemas.kept, s) })
}

// delete deletes the subject of a schema, or a path below it. It starts again if a registration
// whose response was lost arrives between the soft and the permanent deletion.
func (c *schemaClient) delete(s registered, below string, permanent bool) error {
	const notFound, noVersion, softDeleted, versionSoftDeleted = 40401, 40402, 40404, 40406
	mayBeGone := false
	return c.retry("delete "+s.name, func() error {
		broker := c.anyBroker()
		resp, err := c.request(broker, "DELETE", "/subjects/"+s.name+below, "")
		if err == nil && resp.Code == notFound && !mayBeGone {
			c.violate("schema-lost", "node %d cannot delete schema %s: %s", broker, s.name, resp.Message)
		}
		if err == nil && permanent {
			mayBeGone = true
			resp, err = c.request(c.anyBroker(), "DELETE", "/subjects/"+s.name+below+"?permanent=true", "")
		}
		if err == nil && !slices.Contains([]int{0, notFound, noVersion, softDeleted, versionSoftDeleted}, resp.Code) {
			return errors.New(resp.Message)
		}
		return err
	})
}

// checkServed reads a schema by its id. A broker may be unavailable, but must not say otherwise.
func (c *schemaClient) checkServed(broker int32, s registered) error {
	resp, err := c.request(broker, "GET", fmt.Sprint("/schemas/ids/", s.id), "")
	switch {
	case err != nil:
	case resp.Code != 0:
		c.violate("schema-lost", "schema %s has the id %d, but node %d responds: %s", s.name, s.id, broker, resp.Message)
	case resp.Schema != schemaText(s.name):
		c.violate("two-schemas", "schema %s has the id %d, but node %d responds: %s", s.name, s.id, broker, resp.Schema)
	}
	return err
}

// produceWith sends the validated topic a record of a schema, and one that it has to refuse. Either
// may fail with a retriable error.
func (c *schemaClient) produceWith(s registered) {
	send := func(value []byte) error {
		b := record.NewBuilder(nil, record.BatchOptions{})
		b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: value})
		_, err := c.sendOnce(&batch{partition: c.schemas.validated, bytes: b.Bytes()}, nil, 1)
		return err
	}
	if err := send(append(schema.AppendNumber(nil, s.id), 2)); errors.Is(err, kerr.InvalidRecord) {
		c.violate("validation", "a record of schema %s with the id %d is refused: %v", s.name, s.id, err)
	}
	if bad := pick(c.rng, append(schema.AppendNumber(nil, math.MaxInt32), 2), append(schema.AppendNumber(nil, s.id), 2, 2)); send(bad) == nil {
		c.fail("validation", "the value %x is accepted", bad)
	}
}

// A listedSchema is an element of the response to GET /schemas.
type listedSchema struct {
	ID     int32
	Schema string
}

// auditSchemas checks that all brokers have the same schemas, and the right ones. It then has the
// current leader of _schemas assign an id.
func (c *client) auditSchemas() {
	if c.schemas == nil || c.history.isBeyondBudget() {
		return
	}
	auditor := &schemaClient{client: c, rng: rand.New(rand.NewPCG(uint64(c.schemas.names), 0))}
	var agreed registryResponse
	if c.retry("have the registries agree", func() error {
		for broker := range int32(c.brokers) {
			all, err := auditor.request(broker+1, "GET", "/schemas?deleted=true", "")
			if err != nil || broker > 0 && all != agreed {
				return errors.Join(err, fmt.Errorf("node 1 has %s, and node %d has %s", agreed.body, broker+1, all.body))
			}
			agreed = all
		}
		return auditor.checkListed(agreed.body)
	}) != nil {
		return
	}
	auditor.checkReserved()
	if s, err := auditor.registerNew(); err == nil {
		auditor.keep(s)
	}
}

// checkListed returns an error unless a list of all schemas shows every acknowledged change.
func (c *schemaClient) checkListed(body string) error {
	var listed []listedSchema
	must(json.Unmarshal([]byte(body), &listed))
	for _, s := range c.schemas.kept {
		if !slices.Contains(listed, listedSchema{s.id, schemaText(s.name)}) {
			return errors.Join(c.checkServed(c.anyBroker(), s), fmt.Errorf("schema %s is not listed", s.name))
		}
	}
	for _, s := range c.schemas.purged {
		if slices.ContainsFunc(listed, func(l listedSchema) bool { return l.ID == s.id }) {
			return fmt.Errorf("the id %d of schema %s was deleted permanently, but is listed", s.id, s.name)
		}
	}
	return nil
}

// checkReserved finds a broker that, as the leader, would assign the id of a deleted schema again.
func (c *schemaClient) checkReserved() {
	for broker := range int32(c.brokers) {
		// Before a broker reports an id as missing, it replays the log, as a leader does.
		if _, err := c.request(broker+1, "GET", fmt.Sprint("/schemas/ids/", math.MaxInt32), ""); err != nil {
			continue
		}
		resp, err := c.request(broker+1, "GET", fmt.Sprintf("/schemas/ids/%d?fetchMaxId=true", c.schemas.kept[0].id), "")
		for _, s := range c.schemas.purged {
			if err == nil && s.id > resp.MaxID {
				c.fail("two-schemas", "node %d knows no id above %d, but schema %s has had %d", broker+1, resp.MaxID, s.name, s.id)
			}
		}
	}
}
