// Package logging has the named loggers of a node, whose levels clients can change at run time.
package logging

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
)

// Root sets the level of all loggers without a level of their own.
const Root = "root"

// Audit has a line for each refusal. Its name is that in Apache Kafka.
const Audit = "kafka.authorizer.logger"

// Names has all the loggers of a node in order: one for each package that logs, the audit log
// and root.
var Names = []string{"balancer", "broker", "console", "controller", "coordinator", "events", Audit, "mirror", "quorum", "registry", "replica", Root, "storage", "table", "tiered", "transport"}

// A logLevel is a level with its name in Kafka (LogLevelConfig).
type logLevel struct {
	name  string
	level slog.Level
}

// logLevels has all levels, the lowest first. ottla logs nothing at TRACE and FATAL: the first
// shows everything, and the second nothing.
var logLevels = []logLevel{
	{"TRACE", slog.LevelDebug - 4}, {"DEBUG", slog.LevelDebug}, {"INFO", slog.LevelInfo}, {"WARN", slog.LevelWarn},
	{"ERROR", slog.LevelError}, {"FATAL", slog.LevelError + 4},
}

// Loggers has the loggers of a node and their levels. Clients may change the levels; they last
// until the node stops (KIP-412, Kafka's RuntimeLoggerManager). A level that is set overrides that
// of the handler to which all loggers write.
type Loggers struct {
	to     slog.Handler
	levels map[string]*setLevel // by name; the map never changes
}

// A setLevel is the level that was set for a logger, or nil.
type setLevel struct{ atomic.Pointer[slog.Level] }

// New returns loggers that write to a handler.
func New(to slog.Handler) *Loggers {
	l := &Loggers{to: to, levels: make(map[string]*setLevel, len(Names))}
	for _, name := range Names {
		l.levels[name] = &setLevel{}
	}
	return l
}

// Named returns the logger of that name, which must be in Names. Its lines have the
// name as an attribute.
func (l *Loggers) Named(name string) *slog.Logger {
	own, ok := l.levels[name]
	if !ok {
		panic("logging: there is no logger named " + name)
	}
	return slog.New(leveledHandler{l.to, own, l.levels[Root]}).With("logger", name)
}

// AuditTrail returns the logger of the audit trail. Clients cannot change its level, not even by
// that of root, so no change can silence the record of the next one.
func (l *Loggers) AuditTrail() *slog.Logger { return slog.New(l.to).With("logger", "audit") }

// Has reports whether there is a logger of that name.
func (l *Loggers) Has(name string) bool { return l.levels[name] != nil }

// Set sets the level of a logger; nil removes it. The logger must exist.
func (l *Loggers) Set(name string, level *slog.Level) { l.levels[name].Store(level) }

// Level returns the name of a logger's effective level.
func (l *Loggers) Level(name string) string {
	h := leveledHandler{l.to, l.levels[name], l.levels[Root]}
	i := slices.IndexFunc(logLevels, func(v logLevel) bool { return h.Enabled(context.Background(), v.level) })
	if i < 0 {
		i = len(logLevels) - 1
	}
	return logLevels[i].name
}

// A leveledHandler applies the level of its logger, or else that of root.
type leveledHandler struct {
	slog.Handler
	own, root *setLevel
}

// Enabled implements slog.Handler.
func (h leveledHandler) Enabled(ctx context.Context, level slog.Level) bool {
	for _, set := range [...]*setLevel{h.own, h.root} {
		if least := set.Load(); least != nil {
			return level >= *least
		}
	}
	return h.Handler.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler.
func (h leveledHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return leveledHandler{h.Handler.WithAttrs(attrs), h.own, h.root}
}

// WithGroup implements slog.Handler.
func (h leveledHandler) WithGroup(name string) slog.Handler {
	return leveledHandler{h.Handler.WithGroup(name), h.own, h.root}
}

// ParseLevel returns the level that Kafka calls name, such as WARN; false if there is none.
func ParseLevel(name string) (slog.Level, bool) {
	i := slices.IndexFunc(logLevels, func(l logLevel) bool { return l.name == name })
	if i < 0 {
		return 0, false
	}
	return logLevels[i].level, true
}
