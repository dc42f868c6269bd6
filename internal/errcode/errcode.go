// Package errcode turns the errors of the packages below the handlers, such as replica and storage,
// into Kafka's error codes.
package errcode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/quorum"
	"ottla/internal/record"
	"ottla/internal/replica"
	"ottla/internal/storage"
	"ottla/internal/tiered"
	"ottla/internal/tiered/state"
	"ottla/internal/transport"
)

// A refusedError is an error code with its own text for the client.
type refusedError struct {
	code *kerr.Error
	text string
}

func (e *refusedError) Error() string { return e.text }
func (e *refusedError) Unwrap() error { return e.code }

// New returns an error that a client sees as code, with a text that explains it.
func New(code *kerr.Error, format string, args ...any) error {
	return &refusedError{code, fmt.Sprintf(format, args...)}
}

// Of returns the error code that a client sees for err; 0 for nil.
func Of(err error) int16 {
	if err == nil {
		return 0
	}
	return kafkaError(err).Code
}

// laterErrors came with a later version of an API. Clients that use one up to until do not know the
// error, and would not look for another leader. They are told one that they know. Source:
// ProduceRequest.json, FetchRequest.json and ListOffsetsRequest.json of Apache Kafka.
var laterErrors = []struct {
	api           kmsg.Key
	until         int16
	code, instead *kerr.Error
}{
	{kmsg.Produce, 3, kerr.KafkaStorageError, kerr.NotLeaderForPartition},
	{kmsg.Fetch, 5, kerr.KafkaStorageError, kerr.NotLeaderForPartition},
	{kmsg.Fetch, 10, kerr.OffsetNotAvailable, kerr.NotLeaderForPartition},
	{kmsg.ListOffsets, 4, kerr.OffsetNotAvailable, kerr.LeaderNotAvailable},
}

// ForVersion does what [Of] does, for a client that uses a version of an API.
func ForVersion(api kmsg.Key, version int16, err error) int16 {
	c := Of(err)
	for _, e := range laterErrors {
		if e.api == api && version <= e.until && c == e.code.Code {
			return e.instead.Code
		}
	}
	return c
}

// WithMessage returns the error code and, for APIs that have a field for it, a
// text that explains it. The text does not repeat what the code means.
func WithMessage(err error) (int16, *string) {
	e := kafkaError(err)
	text := strings.TrimPrefix(err.Error(), e.Error()+": ")
	if err == error(e) {
		text = e.Description
	}
	return e.Code, &text
}

// kafkaError returns Kafka's error for one of ours. It is UNKNOWN_SERVER_ERROR if no
// client can have caused it.
func kafkaError(err error) *kerr.Error {
	if e := new(kerr.Error); errors.As(err, &e) {
		return e
	}
	for _, sentinel := range sentinels {
		if errors.Is(err, sentinel.err) {
			return sentinel.code
		}
	}
	for _, family := range []func(error) *kerr.Error{replicaError, storageError, recordError} {
		if e := family(err); e != nil {
			return e
		}
	}
	if Is[*transport.ConnectionError](err) {
		return kerr.NotController // handlers connect only to controllers
	}
	return kerr.UnknownServerError
}

// sentinels has the errors that are recognised by their identity.
var sentinels = []struct {
	err  error
	code *kerr.Error
}{
	{quorum.ErrNotLeader, kerr.NotController},
	{replica.ErrUnknownPartition, kerr.UnknownTopicOrPartition},
	{replica.ErrOpening, kerr.NotLeaderForPartition},
	{replica.ErrHandingOver, kerr.NotLeaderForPartition},
	{replica.ErrOffsetNotAvailable, kerr.OffsetNotAvailable},
	{replica.ErrNotDeletable, kerr.PolicyViolation},
	{replica.ErrUnsupportedTimestamp, kerr.UnsupportedVersion},
	{replica.ErrClosed, kerr.NotLeaderForPartition},
	{replica.ErrUnknownDir, kerr.LogDirNotFound},
	{storage.ErrClosed, kerr.NotLeaderForPartition},
	{storage.ErrProducersLoading, kerr.NotLeaderForPartition},
	{storage.ErrRemote, kerr.OffsetMovedToTieredStorage},
	{tiered.ErrNotCached, kerr.KafkaStorageError},
	{state.ErrFenced, kerr.NotLeaderForPartition},
	{context.DeadlineExceeded, kerr.RequestTimedOut},
	{context.Canceled, kerr.RequestTimedOut},
}

func replicaError(err error) *kerr.Error {
	if e := new(replica.LeaderEpochError); errors.As(err, &e) {
		if e.Fenced() {
			return kerr.FencedLeaderEpoch
		}
		return kerr.UnknownLeaderEpoch
	}
	if e := new(replica.NotEnoughReplicasError); errors.As(err, &e) {
		if e.AfterAppend {
			return kerr.NotEnoughReplicasAfterAppend
		}
		return kerr.NotEnoughReplicas
	}
	if e := new(replica.NotReplicaError); errors.As(err, &e) && e.EpochNamed {
		return kerr.UnknownLeaderEpoch
	}
	switch {
	case Is[*replica.NotLeaderError](err), Is[*replica.NotReplicaError](err), Is[*replica.StaleBrokerError](err):
		return kerr.NotLeaderForPartition
	case Is[*replica.OfflineError](err), Is[*tiered.StoreError](err), Is[*tiered.MissingError](err):
		return kerr.KafkaStorageError
	case Is[*replica.ReadOnlyError](err):
		return kerr.PolicyViolation
	case Is[*tiered.RemoteMetadataError](err):
		return kerr.RequestTimedOut
	}
	return nil
}

func storageError(err error) *kerr.Error {
	if e := new(storage.InvalidTxnStateError); errors.As(err, &e) {
		if e.Unknown {
			return kerr.NotEnoughReplicas // the client sends the batch again, and then the coordinator is asked
		}
		return kerr.InvalidTxnState
	}
	switch {
	case Is[*storage.OffsetOutOfRangeError](err):
		return kerr.OffsetOutOfRange
	case Is[*storage.CorruptError](err):
		return kerr.CorruptMessage
	case Is[*storage.DirFailedError](err), Is[*storage.ExhaustedError](err), Is[*fs.PathError](err): // the last: a read failed
		return kerr.KafkaStorageError
	case Is[*storage.OutOfOrderSequenceError](err):
		return kerr.OutOfOrderSequenceNumber
	case Is[*storage.InvalidProducerEpochError](err):
		return kerr.InvalidProducerEpoch
	case Is[*storage.CoordinatorFencedError](err):
		return kerr.TransactionCoordinatorFenced
	case Is[*storage.TooLargeError](err):
		return kerr.RecordListTooLarge
	}
	return nil
}

func recordError(err error) *kerr.Error {
	switch {
	case Is[*record.CorruptError](err):
		return kerr.CorruptMessage
	case Is[*record.InvalidRecordError](err):
		return kerr.InvalidRecord
	case Is[*record.InvalidTimestampError](err):
		return kerr.InvalidTimestamp
	case Is[*record.TooLargeError](err):
		return kerr.MessageTooLarge
	case Is[*record.UnsupportedCodecError](err):
		return kerr.UnsupportedCompressionType
	}
	return nil
}

// Is reports whether err is or wraps an error of type T.
func Is[T error](err error) bool {
	var e T
	return errors.As(err, &e)
}

// RecordErrors returns the bad records that err names.
func RecordErrors(err error) []record.RecordError {
	if e := new(record.InvalidRecordError); errors.As(err, &e) {
		return e.Records
	}
	if e := new(record.InvalidTimestampError); errors.As(err, &e) {
		return e.Records
	}
	return nil
}

// Leader returns the leader that err names, if there is one.
func Leader(err error) (leader, epoch int32, ok bool) {
	if e := new(replica.NotLeaderError); errors.As(err, &e) {
		return e.Leader, e.LeaderEpoch, e.Leader >= 0
	}
	if e := new(replica.LeaderEpochError); errors.As(err, &e) {
		return e.Leader, e.Known, e.Leader >= 0
	}
	return 0, 0, false
}

// Message returns the text of an error that [New] has made, or nil for any other error.
func Message(err error) *string {
	if e := new(refusedError); errors.As(err, &e) {
		return &e.text
	}
	return nil
}

// Response returns a response to req that has the code of err wherever a client looks for it.
func Response[Resp kmsg.Response](req kmsg.Request, err error) Resp {
	return protocol.ErrorAnswer(req, Of(err)).(Resp)
}
