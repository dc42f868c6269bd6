package errcode

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/record"
	"ottla/internal/replica"
	"ottla/internal/storage"
	"ottla/internal/tiered"
	"ottla/internal/transport"
)

// errorCodes has the codes of all errors of the packages below, by their names. Source of the
// codes: Kafka's Errors.
var errorCodes = []struct {
	name string
	err  error
	want *kerr.Error
}{
	{"replica.ErrUnknownPartition", replica.ErrUnknownPartition, kerr.UnknownTopicOrPartition},
	{"replica.ErrOpening", replica.ErrOpening, kerr.NotLeaderForPartition},
	{"replica.ErrHandingOver", replica.ErrHandingOver, kerr.NotLeaderForPartition},
	{"replica.ErrOffsetNotAvailable", replica.ErrOffsetNotAvailable, kerr.OffsetNotAvailable},
	{"replica.ErrNotDeletable", replica.ErrNotDeletable, kerr.PolicyViolation},
	{"replica.ErrUnsupportedTimestamp", replica.ErrUnsupportedTimestamp, kerr.UnsupportedVersion},
	{"replica.ErrClosed", replica.ErrClosed, kerr.NotLeaderForPartition},
	{"replica.ReadOnlyError", &replica.ReadOnlyError{}, kerr.PolicyViolation},
	{"replica.ErrCutIsTiered", replica.ErrCutIsTiered, kerr.UnknownServerError}, // a mirror's own; no client causes it
	{"replica.ErrUnconfirmed", replica.ErrUnconfirmed, kerr.UnknownServerError}, // a mirror's own; no client causes it
	{"replica.ErrUnknownDir", replica.ErrUnknownDir, kerr.LogDirNotFound},
	{"replica.NotLeaderError", &replica.NotLeaderError{Leader: 2}, kerr.NotLeaderForPartition},
	{"replica.LeaderEpochError", &replica.LeaderEpochError{Requested: 1, Known: 2}, kerr.FencedLeaderEpoch},
	{"replica.LeaderEpochError", &replica.LeaderEpochError{Requested: 3, Known: 2}, kerr.UnknownLeaderEpoch},
	{"replica.NotEnoughReplicasError", &replica.NotEnoughReplicasError{}, kerr.NotEnoughReplicas},
	{"replica.NotEnoughReplicasError", &replica.NotEnoughReplicasError{AfterAppend: true}, kerr.NotEnoughReplicasAfterAppend},
	{"replica.OfflineError", &replica.OfflineError{Err: fs.ErrPermission}, kerr.KafkaStorageError},
	{"replica.NotReplicaError", &replica.NotReplicaError{}, kerr.NotLeaderForPartition},
	{"replica.NotReplicaError", &replica.NotReplicaError{EpochNamed: true}, kerr.UnknownLeaderEpoch},
	{"replica.StaleBrokerError", &replica.StaleBrokerError{}, kerr.NotLeaderForPartition},

	{"storage.ErrClosed", storage.ErrClosed, kerr.NotLeaderForPartition},
	{"storage.ErrRemote", storage.ErrRemote, kerr.OffsetMovedToTieredStorage}, // followers know it
	{"storage.OffsetOutOfRangeError", &storage.OffsetOutOfRangeError{}, kerr.OffsetOutOfRange},
	{"storage.CorruptError", &storage.CorruptError{}, kerr.CorruptMessage},
	{"storage.ExhaustedError", &storage.ExhaustedError{}, kerr.KafkaStorageError},
	{"storage.DirFailedError", &storage.DirFailedError{Err: fs.ErrPermission}, kerr.KafkaStorageError},
	{"storage.OutOfOrderSequenceError", &storage.OutOfOrderSequenceError{}, kerr.OutOfOrderSequenceNumber},
	{"storage.InvalidProducerEpochError", &storage.InvalidProducerEpochError{}, kerr.InvalidProducerEpoch},
	{"storage.InvalidTxnStateError", &storage.InvalidTxnStateError{}, kerr.InvalidTxnState},
	{"storage.InvalidTxnStateError", &storage.InvalidTxnStateError{Unknown: true}, kerr.NotEnoughReplicas},
	{"storage.CoordinatorFencedError", &storage.CoordinatorFencedError{}, kerr.TransactionCoordinatorFenced},
	{"storage.UnexpectedOffsetError", &storage.UnexpectedOffsetError{}, kerr.UnknownServerError}, // followers' own; no client causes it
	{"storage.TooLargeError", &storage.TooLargeError{}, kerr.RecordListTooLarge},
	{"storage.ErrProducersLoading", storage.ErrProducersLoading, kerr.NotLeaderForPartition},
	{"storage.LostMarkerError", &storage.LostMarkerError{}, kerr.UnknownServerError},  // the partition aborts the transaction, and appends again
	{"storage.ErrCompactedApart", storage.ErrCompactedApart, kerr.UnknownServerError}, // of a repair; no client causes it
	{"storage.NoCopyError", &storage.NoCopyError{}, kerr.UnknownServerError},          // likewise

	{"record.CorruptError", &record.CorruptError{}, kerr.CorruptMessage},
	{"record.InvalidRecordError", &record.InvalidRecordError{}, kerr.InvalidRecord},
	{"record.InvalidTimestampError", &record.InvalidTimestampError{}, kerr.InvalidTimestamp},
	{"record.TooLargeError", &record.TooLargeError{}, kerr.MessageTooLarge},
	{"record.UnsupportedCodecError", &record.UnsupportedCodecError{}, kerr.UnsupportedCompressionType},

	{"tiered.StoreError", &tiered.StoreError{Err: context.DeadlineExceeded}, kerr.KafkaStorageError},
	{"tiered.RemoteMetadataError", &tiered.RemoteMetadataError{Err: kerr.UnknownTopicOrPartition}, kerr.RequestTimedOut},
	{"tiered.MissingError", &tiered.MissingError{}, kerr.KafkaStorageError},
	{"tiered.ErrNotCached", tiered.ErrNotCached, kerr.KafkaStorageError},

	{"a read that failed", &fs.PathError{Op: "read", Path: "x.log", Err: syscall.EIO}, kerr.KafkaStorageError},
	{"a broken connection", &transport.ConnectionError{Err: net.ErrClosed}, kerr.NotController},
	{"time over", context.DeadlineExceeded, kerr.RequestTimedOut},
	{"connection gone", context.Canceled, kerr.RequestTimedOut},
	{"time over, of one that is not active", fmt.Errorf("%w (last: %w)", context.DeadlineExceeded, kerr.NotController), kerr.NotController},
	{"Kafka's own", kerr.PolicyViolation, kerr.PolicyViolation},
	{"refusal", New(kerr.InvalidRequest, "no"), kerr.InvalidRequest},
	{"anything else", errors.New("a bug"), kerr.UnknownServerError},
}

func TestErrorCodes(t *testing.T) {
	for _, test := range errorCodes {
		for _, err := range []error{test.err, fmt.Errorf("append to t-0: %w", test.err)} {
			if got := kafkaError(err); got != test.want {
				t.Errorf("%s is %s, want %s", test.name, got.Message, test.want.Message)
			}
		}
	}
	if got := Of(nil); got != 0 {
		t.Errorf("no error is code %d, want 0", got)
	}
}

// TestErrorText: a client prints the name of a code by itself, so the text leaves that out.
func TestErrorText(t *testing.T) {
	for _, test := range []struct {
		err  error
		want string
	}{
		{fmt.Errorf("%w: controller 2 votes", kerr.DuplicateVoter), "controller 2 votes"},
		{New(kerr.InvalidRequest, "no"), "no"},
		{kerr.InvalidRequest, kerr.InvalidRequest.Description},
	} {
		if _, text := WithMessage(test.err); *text != test.want {
			t.Errorf("%v is explained as %q, want %q", test.err, *text, test.want)
		}
	}
}

// A new error in a package below needs an entry here, with the code that clients see.
func TestErrorCodesAreComplete(t *testing.T) {
	known := map[string]bool{}
	for _, test := range errorCodes {
		known[test.name] = true
	}
	for _, pkg := range []string{"replica", "storage", "record", "tiered"} {
		for _, name := range exportedErrors(t, filepath.Join("..", pkg)) {
			if !known[pkg+"."+name] {
				t.Errorf("%s.%s has no error code", pkg, name)
			}
		}
	}
}

// exportedErrors returns the error types and error values that a package declares.
func exportedErrors(t *testing.T, dir string) (names []string) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no files in %s (%v)", dir, err)
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Name.Name == "Error" && n.Recv != nil {
					if star, ok := n.Recv.List[0].Type.(*ast.StarExpr); ok && ast.IsExported(star.X.(*ast.Ident).Name) {
						names = append(names, star.X.(*ast.Ident).Name)
					}
				}
				return false
			case *ast.ValueSpec:
				for _, name := range n.Names {
					if strings.HasPrefix(name.Name, "Err") && name.IsExported() {
						names = append(names, name.Name)
					}
				}
			}
			return true
		})
	}
	return names
}
