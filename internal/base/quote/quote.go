// Package quote makes names safe to show. Clients choose the names of groups, users and
// transactions, and may put any character into them. [Text] keeps such a name from controlling a
// terminal. [Words] and [Command] keep it from controlling the shell into which a user pastes a
// suggested command.
package quote

import (
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Text returns s with Go's escapes, such as \n and \x1b, in place of control characters and invalid
// UTF-8. All other characters stay, backslashes too, so quoting twice changes nothing.
func Text(s string) string {
	return escape(s, func(char string) string {
		quoted := strconv.QuoteToASCII(char)
		return quoted[1 : len(quoted)-1]
	})
}

// escape replaces each control character and each invalid byte of s.
func escape(s string, replace func(char string) string) string {
	if !hasControl(s) {
		return s
	}
	var b strings.Builder
	for s != "" {
		_, size := utf8.DecodeRuneInString(s)
		if char := s[:size]; hasControl(char) {
			b.WriteString(replace(char))
		} else {
			b.WriteString(char)
		}
		s = s[size:]
	}
	return b.String()
}

// hasControl reports whether s has invalid UTF-8, or a character that moves the cursor, starts an
// escape sequence, or reorders the text around it.
func hasControl(s string) bool {
	return !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool {
		return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
	})
}

// Lines returns a writer that takes each Write as one line. It applies [Text] to everything but a
// final line feed, so a line feed in an argument of fmt.Fprintf cannot start a line of its own.
func Lines(w io.Writer) io.Writer { return lineWriter{w} }

type lineWriter struct{ w io.Writer }

func (l lineWriter) Write(p []byte) (int, error) {
	line, ended := strings.CutSuffix(string(p), "\n")
	if line = Text(line); ended {
		line += "\n"
	}
	if _, err := io.WriteString(l.w, line); err != nil {
		return 0, err
	}
	return len(p), nil
}

// plainWord matches the words that a shell takes as they are. zsh expands a leading =.
var plainWord = regexp.MustCompile(`^[\w.,:@/+-][\w.,:=@/+-]*$`)

// Words returns the words as a shell needs them, with blanks between them. The result has no
// control character and no backquote, so it may stand between backquotes in a sentence. A word with
// either is written as $'…', which bash, zsh and POSIX.1-2024 have.
func Words(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		switch {
		case plainWord.MatchString(word):
			quoted[i] = word
		case hasControl(word) || strings.Contains(word, "`"):
			word = strings.NewReplacer(`\`, `\\`, "'", octal("'"), "`", octal("`"), "\n", `\n`, "\t", `\t`).Replace(word)
			quoted[i] = "$'" + escape(word, octal) + "'"
		default:
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// octal escapes each byte. Unlike \x, three octal digits never take in the character after them.
func octal(char string) string {
	var escaped []byte
	for _, b := range []byte(char) {
		escaped = append(escaped, '\\', '0'+b>>6, '0'+b>>3&7, '0'+b&7)
	}
	return string(escaped)
}

// Command returns a command line: the command, its quoted operands, and flags. The command and the
// flags are taken as they are. If an operand begins with a dash, the operands come last, after
// "--", so that none is read as a flag.
func Command(command, flags string, operands ...string) string {
	parts := []string{command, Words(operands...), flags}
	if slices.ContainsFunc(operands, func(operand string) bool { return strings.HasPrefix(operand, "-") }) {
		parts = []string{command, flags, "--", Words(operands...)}
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), " ")
}

// Glob returns the pattern that matches only name, for the commands that take patterns. Without it,
// a command that is suggested for a group named * would act on all groups.
func Glob(name string) string {
	if !strings.ContainsAny(name, "*?[") {
		return name // commands take it as a name, also if it has a backslash
	}
	return strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`).Replace(name)
}
