package cli

import (
	"bytes"
	"io"
	"unicode/utf8"

	"ottla/internal/base/quote"
)

// A screen is stdout if that is a terminal. It shows all control characters but line feeds and tabs
// as escapes, so no record, name or file that a command prints can control the terminal. A pipe or
// a file gets the bytes.
type screen struct {
	terminal io.Writer
	partial  []byte // the beginning of a character whose rest is in the next Write
}

func (s *screen) Write(p []byte) (int, error) {
	text := append(s.partial, p...)
	whole := len(text)
	for i := max(whole-utf8.UTFMax+1, 0); i < len(text); i++ {
		if utf8.RuneStart(text[i]) && !utf8.FullRune(text[i:]) {
			whole = i
			break
		}
	}
	s.partial = bytes.Clone(text[whole:])
	if err := s.show(text[:whole]); err != nil {
		return 0, err
	}
	return len(p), nil
}

// close shows the bytes of a character that was never completed.
func (s *screen) close() error { return s.show(s.partial) }

func (s *screen) show(text []byte) error {
	shown := make([]byte, 0, len(text))
	for {
		i := bytes.IndexAny(text, "\n\t")
		if i < 0 {
			break
		}
		shown = append(append(shown, quote.Text(string(text[:i]))...), text[i])
		text = text[i+1:]
	}
	if shown = append(shown, quote.Text(string(text))...); len(shown) == 0 {
		return nil
	}
	_, err := s.terminal.Write(shown)
	return err
}

// clearScreen erases the terminal, for a command that redraws it. It bypasses the [screen].
func (a *app) clearScreen() {
	_ = a.out.Flush()                             // the writer keeps an error, and Run reports it
	_, _ = io.WriteString(a.Out, "\x1b[H\x1b[2J") // cursor home, erase; the next write meets an error too
}

// endOutput writes what is left of stdout.
func (a *app) endOutput() error {
	if err := a.out.Flush(); err != nil || a.screen == nil {
		return err
	}
	return a.screen.close()
}
