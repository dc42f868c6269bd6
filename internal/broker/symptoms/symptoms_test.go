package symptoms

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/host/logdirs"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/replica"
	"ottla/internal/storage"
	"ottla/internal/storage/segment"
	"ottla/internal/transport"
	"ottla/internal/transport/memnet"
)

// endless responds to each request with a frame that never ends.
type endless struct{}

func (e endless) Handle(context.Context, *transport.Request) (transport.Response, transport.Pending) {
	return e, nil
}
func (endless) Key() int16 { return kmsg.Fetch.Int16() }
func (endless) Abandon()   {}
func (endless) WriteFrame(w *transport.FrameConn) (err error) {
	for err == nil {
		_, err = w.Write(make([]byte, 64<<10))
	}
	return err
}

// A fixture is a monitor of one log directory, and a client that reads nothing of its response.
type fixture struct {
	t        *testing.T
	files    *vfs.Mem
	dir      *storage.Dir
	replicas *replica.Set
	monitor  *Monitor
	running  sync.WaitGroup
}

func (f *fixture) ok(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// newFixture returns a fixture whose node may keep one segment open.
func newFixture(t *testing.T) *fixture {
	f, logger, network := &fixture{t: t, files: vfs.NewMem()}, slog.New(slog.DiscardHandler), memnet.New()
	segments := segment.NewCache(1, logger)
	f.ok(f.files.MkdirAll("/d", 0o755))
	var err error
	f.dir, err = storage.OpenDir(t.Context(), storage.DirOptions{FS: f.files, Path: "/d", NodeID: 1, Logger: logger, Segments: segments,
		Space: func() storage.SpaceConfig { return storage.SpaceConfig{Reserve: 1 << 20} }})
	f.ok(err)
	f.ok(f.dir.Format("cluster", 1))
	f.replicas = replica.NewSet(replica.Options{NodeID: 1, Dirs: []*storage.Dir{f.dir}})
	server := transport.NewServer(transport.Options{Handler: endless{}, Budget: transport.NewBudget(16 << 20), Logger: logger})
	f.monitor = NewMonitor(Options{Dirs: &logdirs.Set{Segments: segments}, Server: server, Logger: logger})
	t.Cleanup(func() {
		f.ok(server.Close())
		f.running.Wait()
		f.ok(f.replicas.Close(context.Background()))
		f.ok(f.dir.Close(context.Background(), 1, false))
	})
	f.ok(f.replicas.Load(t.Context()))

	l, err := network.Listen("b:9092")
	f.ok(err)
	f.running.Go(func() { _ = server.Serve(l, transport.Listener{Name: "PLAINTEXT", Kind: protocol.OnBroker}) })
	reader, err := network.Dialer("a")(t.Context(), "tcp", "b:9092")
	f.ok(err)
	_, err = reader.Write(protocol.AppendRequest(nil, &kmsg.FetchRequest{Version: 12}, 1, nil))
	f.ok(err)
	if !f.staysAfter(time.Minute) {
		t.Fatal("the reader gave way although nothing is short")
	}
	return f
}

// staysAfter reports whether the reader is connected after the check that follows a pause.
func (f *fixture) staysAfter(pause time.Duration) bool {
	time.Sleep(pause)
	f.monitor.checkDisks([]*disk{newDisk(f.dir, vfs.Watch(f.files), &f.running, f.monitor.o.Logger)}, f.replicas)
	synctest.Wait()
	return f.monitor.o.Server.Connections() == 1
}

func TestSlowReaderGivesWayToAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.files.SetCapacity(1 << 19)
		if f.staysAfter(2 * time.Second) {
			t.Error("the reader stays although the disk is full")
		}
	})
}

// TestSlowReaderGivesWayToAWrite: responses can keep all segments open that a node may have, long
// before the process is short of descriptors.
func TestSlowReaderGivesWayToAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		write := func(partition int32) (*storage.Log, error) {
			l, err := f.dir.Create("t", partition, uuid.UUID{1}, storage.DefaultLogConfig())
			if err != nil {
				return nil, err
			}
			builder := record.NewBuilder(nil, record.BatchOptions{})
			builder.Append(record.Record{Timestamp: 1000})
			_, err = l.AppendAsFollower(builder.Bytes())
			return l, err
		}
		l, err := write(0)
		f.ok(err)
		response, err := l.Read(0, 1<<20, l.End(), true)
		f.ok(err)
		written := make(chan error)
		go func() {
			_, err := write(1)
			written <- err
		}()
		if f.staysAfter(time.Second) {
			t.Error("the reader stays although a write waits")
		}
		response.Release()
		f.ok(<-written)
	})
}

// TestStallOutlastsASyncWithoutWork: on a frozen file system, only the calls that change something
// hang.
func TestStallOutlastsASyncWithoutWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, thawed := newFixture(t), make(chan struct{})
		f.files.Inject(func(op vfs.Op) error {
			if strings.HasSuffix(op.Path, probeFile) || op.Path == "/d/new" {
				<-thawed
			}
			return nil
		})
		files := vfs.Watch(f.files)
		d := newDisk(f.dir, files, &f.running, f.monitor.o.Logger)
		isStalledAfter := func(checks int) bool {
			for range checks {
				synctest.Wait()
				d.check()
			}
			return d.isStalled()
		}
		f.running.Go(func() { _ = files.Rename("/d/new", "/d/new") })
		if !isStalledAfter(stalledAfter + 1) {
			t.Error("the frozen disk is not stalled")
		}
		if f.ok(files.SyncDir("/d")); !isStalledAfter(1) {
			t.Error("a sync has ended the stall, although the probe hangs")
		}
		if close(thawed); isStalledAfter(1) {
			t.Error("the thawed disk is stalled")
		}
	})
}
