package broker

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
)

// rootLogger sets the level of all loggers without a level of their own.
const rootLogger = "root"

// auditLogger has a line for each refusal. Its name is that in Apache Kafka.
const auditLogger = "kafka.authorizer.logger"

// loggerNames has all the loggers of a node in order: one for each package that logs, the audit log
// and root.
var loggerNames = []string{"balancer", "broker", "console", "controller", "coordinator", auditLogger, "quorum", "replica", rootLogger, "storage", "tiered", "transport"}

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

// loggers has the loggers of a node and their levels. Clients may change the levels; they last
// until the node stops (KIP-412, Kafka's RuntimeLoggerManager). A level that is set overrides that
// of the handler to which all loggers write.
type loggers struct {
	to     slog.Handler
	levels map[string]*setLevel // by name; the map never changes
}

// A setLevel is the level that was set for a logger, or nil.
type setLevel struct{ atomic.Pointer[slog.Level] }

func newLoggers(to slog.Handler) *loggers {
	l := &loggers{to: to, levels: make(map[string]*setLevel, len(loggerNames))}
	for _, name := range loggerNames {
		l.levels[name] = &setLevel{}
	}
	return l
}

// named returns the logger of that name, which must be in loggerNames. Its lines have the
// name as an attribute.
func (l *loggers) named(name string) *slog.Logger {
	own, ok := l.levels[name]
	if !ok {
		panic("broker: there is no logger named " + name)
	}
	return slog.New(leveledHandler{l.to, own, l.levels[rootLogger]}).With("logger", name)
}

// has reports whether there is a logger of that name.
func (l *loggers) has(name string) bool { return l.levels[name] != nil }

// set sets the level of a logger; nil removes it.
func (l *loggers) set(name string, level *slog.Level) { l.levels[name].Store(level) }

// level returns the name of a logger's effective level.
func (l *loggers) level(name string) string {
	h := leveledHandler{l.to, l.levels[name], l.levels[rootLogger]}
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

// Logger returns a logger for a part of the node that the broker does not start, such as "console".
func (n *Node) Logger(name string) *slog.Logger { return n.loggers.named(name) }
