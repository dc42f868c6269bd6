package controller

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/peak"
	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// An answer returns the response to a request, once its records are committed. offset is that of
// the first of them. It means nothing if there are none.
type answer func(offset int64) kmsg.Response

// reply returns an answer that does not depend on offsets.
func reply(resp kmsg.Response) answer { return func(int64) kmsg.Response { return resp } }

// A world is what decisions depend on besides the metadata. A turn only reads it. The exceptions
// are sessions, recoveries, memory and the demotion, which may get lost with the leadership, and
// failure.
type world struct {
	nodeID     int32
	clusterID  string
	config     *config.Config
	sessions   *sessions
	recoveries recoveries
	connected  func(broker int32) bool // see [Options]
	voters     func() []int32          // see [Options]
	newID      func() uuid.UUID        // a random id
	demotion   protocol.Demotion
	memory     nodeMemory
	failure    error         // why the controller must stop; see [turn.refuseOldBroker]
	commitWait peak.Duration // how long entries of the log wait for their commit
	// spread says at which broker the placement of the next partition begins.
	spread int
	// signatures has those of delegation tokens, by id. The secret never changes while a node runs.
	signatures map[string][]byte
}

// A turn evaluates one request, or one timer, against the speculative image. It emits its decisions
// as records, and sees their effect at once.
type turn struct {
	*world
	now   time.Time
	asker auth.Principal // who sent the request

	askerGroups []string // see auth.Session.Groups

	version protocol.MetadataVersion // of the cluster, this turn's changes included
	img     *metadata.Image          // includes this turn's records, except those in delta
	delta   *metadata.Delta          // what was emitted since; nil if nothing
	emitted []records.Message
	values  [][]byte // the same, framed
	largest int      // size of the largest of values
	refused refusedBroker
	marks   []mark // see because

	policyCheck *policyCheck // see policies; nil until needed, and after a change of broker settings
}

func newTurn(w *world, img *metadata.Image, now time.Time) *turn {
	return &turn{world: w, version: img.MetadataVersion(), img: img, now: now}
}

// image returns the metadata with everything that this turn emitted.
func (t *turn) image() *metadata.Image {
	if t.delta != nil {
		t.img, t.delta = t.delta.Apply(t.img.Offset, t.img.Epoch), nil
	}
	return t.img
}

// emit adds a record to the turn's decisions. The cluster's metadata.version must know the record.
func (t *turn) emit(m records.Message) {
	version, ok := records.MetadataRecordVersion(m, int16(t.version))
	if !ok {
		panic(fmt.Sprintf("controller: %T cannot be written at metadata.version %s", m, t.version))
	}
	t.add(m, version)
}

// add is emit with a given version of the record.
func (t *turn) add(m records.Message, version int16) {
	t.emitted = append(t.emitted, m)
	value := records.AppendMetadata(nil, m, version)
	t.values, t.largest = append(t.values, value), max(t.largest, len(value))
	if f, ok := m.(*records.FeatureLevelRecord); ok && f.Name == protocol.FeatureMetadataVersion {
		t.version = protocol.MetadataVersion(f.FeatureLevel)
	}
	t.replay(m)
}

// replay applies a record to the turn's image. Records that begin or end a transaction change
// nothing there.
func (t *turn) replay(m records.Message) {
	if bracket(m) {
		return
	}
	if t.delta == nil {
		t.delta = metadata.NewDelta(t.img)
	}
	if err := t.delta.Replay(m); err != nil {
		panic(fmt.Sprintf("controller: wrote a record that does not fit the metadata: %+v: %v", m, err))
	}
}

// bracket reports whether a record begins or ends a transaction.
func bracket(m records.Message) bool {
	switch m.(type) {
	case *records.BeginTransactionRecord, *records.EndTransactionRecord, *records.AbortTransactionRecord:
		return true
	}
	return false
}

// elr reports whether eligible leader replicas are kept (KIP-966).
func (t *turn) elr() bool {
	return t.version >= protocol.ELRSince && t.image().FeatureLevel(protocol.FeatureELR) > 0
}

// active reports whether a broker may lead and join an ISR.
func (t *turn) active(id int32) bool {
	b := t.image().Broker(id)
	return b != nil && !b.Fenced && !b.InControlledShutdown
}

// setting returns the value in force of a broker key, in its canonical form: that of the first
// resource that has a valid one, or else that of this node's file. The metadata has values as they
// were written, and the controller must read them as the brokers do.
func (t *turn) setting(key string, from ...metadata.Resource) string {
	if value, ok := t.dynamicSetting(key, from...); ok {
		return value
	}
	return t.config.String(key)
}

// dynamicSetting is setting without this node's file. ok is false if no resource has a value.
func (t *turn) dynamicSetting(key string, from ...metadata.Resource) (value string, ok bool) {
	k, _ := config.Lookup(key)
	for _, r := range from {
		if text, ok := t.image().Config(r)[key]; ok {
			if v, err := k.Canonical(text); err == nil {
				return v, true
			}
		}
	}
	return "", false
}

// topicSetting is setting for a key that topics and brokers have under the same name.
func (t *turn) topicSetting(topic, key string) string {
	return t.setting(key, metadata.TopicResource(topic), metadata.ClusterDefaults)
}

// brokerSetting returns the value in force of a number that is set for the cluster or in this
// node's file.
func (t *turn) brokerSetting(key string) int {
	n, _ := strconv.Atoi(t.setting(key, metadata.ClusterDefaults)) // it has passed validation
	return n
}

// unclean reports whether a replica that lacks acknowledged records may lead a topic's partitions.
func (t *turn) unclean(topic string) bool {
	return t.topicSetting(topic, uncleanKey) == "true"
}

// checkBroker returns an error unless a request comes from the registered incarnation of a broker.
func (t *turn) checkBroker(id int32, epoch int64) error {
	b := t.image().Broker(id)
	if b == nil || epoch < 0 { // -1 is the placeholder of an epoch that is not known yet
		return refuse(kerr.StaleBrokerEpoch, "no broker %d is registered with epoch %d", id, epoch)
	}
	if b.Epoch != epoch {
		return refuse(kerr.StaleBrokerEpoch, "broker %d sent epoch %d, but its registration has epoch %d", id, epoch, b.Epoch)
	}
	return nil
}

// A refusal is the error of a request, or of a part of it, that changes nothing.
type refusal struct {
	code    int16
	message string
}

func (r *refusal) Error() string { return fmt.Sprintf("%v: %s", kerr.ErrorForCode(r.code), r.message) }

func refuse(e *kerr.Error, format string, args ...any) error {
	return &refusal{code: e.Code, message: fmt.Sprintf(format, args...)}
}

// codeOf returns the error code and message for a client; 0 and nil if err is nil.
func codeOf(err error) (code int16, message *string) {
	if err == nil {
		return 0, nil
	}
	if own, ok := errors.AsType[*refusal](err); ok {
		return own.code, &own.message
	}
	if alter, ok := errors.AsType[*config.AlterError](err); ok {
		return alter.Code, &alter.Message
	}
	return kerr.UnknownServerError.Code, new(err.Error())
}

// without returns a new slice with the elements of all that are not in gone.
func without(all []int32, gone ...int32) []int32 {
	out := make([]int32, 0, len(all))
	for _, id := range all {
		if !slices.Contains(gone, id) {
			out = append(out, id)
		}
	}
	return out
}

// within returns a new slice with the elements of all that are in some.
func within(all, some []int32) []int32 {
	out := make([]int32, 0, len(all))
	for _, id := range all {
		if slices.Contains(some, id) {
			out = append(out, id)
		}
	}
	return out
}

func containsAll(all, some []int32) bool {
	return !slices.ContainsFunc(some, func(id int32) bool { return !slices.Contains(all, id) })
}

func hasDuplicates(ids []int32) bool {
	for i, id := range ids {
		if slices.Contains(ids[:i], id) {
			return true
		}
	}
	return false
}
