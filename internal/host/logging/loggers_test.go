package logging

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestLoggers(t *testing.T) {
	var text strings.Builder
	l := New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelWarn, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))
	storage, quorum := l.Named("storage").With("topic", "t"), l.Named("quorum").WithGroup("g")
	log := func() string {
		for _, logger := range []*slog.Logger{storage, quorum} {
			for _, v := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
				logger.Log(t.Context(), v, "m", "k", "v")
			}
		}
		defer text.Reset()
		return strings.ReplaceAll(text.String(), "msg=m ", "")
	}
	lines := func(levels string, attributes string) string {
		var b strings.Builder
		for _, level := range strings.Fields(levels) {
			fmt.Fprintf(&b, "level=%s %s\n", level, attributes)
		}
		return b.String()
	}
	debug, info, fatal := slog.LevelDebug, slog.LevelInfo, logLevels[5].level
	for _, step := range []struct {
		logger          string
		level           *slog.Level
		storage, quorum string // levels that are written
		says            string // levels of storage, quorum and root
	}{
		{"storage", nil, "WARN ERROR", "WARN ERROR", "WARN WARN WARN"}, // the handler's own
		{"storage", &debug, "DEBUG INFO WARN ERROR", "WARN ERROR", "DEBUG WARN WARN"},
		{Root, &info, "DEBUG INFO WARN ERROR", "INFO WARN ERROR", "DEBUG INFO INFO"},
		{"quorum", &fatal, "DEBUG INFO WARN ERROR", "", "DEBUG FATAL INFO"},
		{"storage", nil, "INFO WARN ERROR", "", "INFO FATAL INFO"},
	} {
		l.Set(step.logger, step.level)
		want := lines(step.storage, "logger=storage topic=t k=v") + lines(step.quorum, "logger=quorum g.k=v")
		if d := cmp.Diff(want, log()); d != "" {
			t.Errorf("after %s: (-want +got):\n%s", step.logger, d)
		}
		if says := strings.Join([]string{l.Level("storage"), l.Level("quorum"), l.Level(Root)}, " "); says != step.says {
			t.Errorf("after %s the levels are %s, want %s", step.logger, says, step.says)
		}
	}
	if level := New(slog.DiscardHandler).Level("storage"); level != "FATAL" {
		t.Errorf("a log that is thrown away has level %s, want FATAL", level)
	}
}
