package security

import (
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth/acl"
)

// auditLines is how many lines the audit log takes in a second.
const auditLines = 100

// auditName is how many bytes of a resource's name the audit log takes. No topic has more.
const auditName = 255

// An auditLog has a line for each refusal. If there are too many it counts them instead, so that
// nobody can fill the disk by asking for what is forbidden.
type auditLog struct {
	to *slog.Logger
	mu struct {
		sync.Mutex
		second  int64 // since 1970
		lines   int   // in that second
		dropped int   // since the last line
	}
}

func (l *auditLog) denied(q *acl.Request) {
	name := q.Name
	if len(name) > auditName {
		name = name[:auditName] + "…"
	}
	l.write("denied", "principal", q.Principal.String(), "host", q.Host, "operation", kmsg.ACLOperation(q.Operation).String(),
		"resourceType", kmsg.ACLResourceType(q.Resource).String(), "resource", name)
}

func (l *auditLog) write(message string, attributes ...any) {
	now := time.Now().Unix()
	l.mu.Lock()
	if l.mu.second != now {
		l.mu.second, l.mu.lines = now, 0
	}
	l.mu.lines++
	dropped := l.mu.dropped
	if l.mu.lines > auditLines {
		l.mu.dropped++
		l.mu.Unlock()
		return
	}
	l.mu.dropped = 0
	l.mu.Unlock()
	if dropped > 0 {
		l.to.Info("the audit log is rate limited, and has dropped denials", "count", dropped)
	}
	l.to.Info(message, attributes...)
}
