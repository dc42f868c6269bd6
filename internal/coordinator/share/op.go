package share

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/uuid"
)

// A Key names a share-partition: a partition as one share group sees it.
type Key struct {
	Group     string
	TopicID   uuid.UUID
	Partition int32
}

// String returns group:topic id:partition. FindCoordinator takes this form, and its hash selects
// the partition of __share_group_state.
func (k Key) String() string {
	return k.Group + ":" + k.TopicID.String() + ":" + strconv.Itoa(int(k.Partition))
}

func (k Key) compare(o Key) int {
	return cmp.Or(cmp.Compare(k.Group, o.Group), bytes.Compare(k.TopicID[:], o.TopicID[:]), cmp.Compare(k.Partition, o.Partition))
}

// A Kind says what an [Op] does. Each is one of the APIs about the state of share groups.
type Kind int8

// The kinds, with the fields of Op.State that they use.
const (
	Initialize  Kind = iota // starts anew with StateEpoch and StartOffset
	Read                    // returns the state, and fences the leaders before LeaderEpoch
	Write                   // adds Batches, sets StartOffset and DeliveryCompleteCount; checks both epochs
	Delete                  // spares state of a later epoch than StateEpoch, unless that is 0; always succeeds
	ReadSummary             // returns the state without batches; without one, StartOffset is Unknown
)

// An Op is an operation on one share-partition. The machine neither keeps nor changes its batches.
type Op struct {
	Kind  Kind
	Key   Key
	State State
}

// Writes reports whether the operation usually writes a record, so that it need not be tried while
// none can be written.
func (op Op) Writes() bool { return op.Kind != ReadSummary }

// A Result is the answer to an [Op]. Its receiver owns it.
type Result struct {
	// State is set by Read and ReadSummary. A Read from another broker has only StateEpoch,
	// StartOffset and Batches.
	State   State
	Code    int16   // Kafka's error code, 0 for none
	Message *string // explains Code; may be nil
}

// Err returns nil, or an error that wraps the one of package kerr for Code.
func (r Result) Err() error {
	err := kerr.ErrorForCode(r.Code)
	if err == nil || r.Message == nil {
		return err
	}
	return fmt.Errorf("%w %s", err, *r.Message)
}

func refuse(code *kerr.Error, format string, args ...any) Result {
	return Result{Code: code.Code, Message: new(fmt.Sprintf(format, args...))}
}
