package config

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// A LoginModule is one entry of a JAAS configuration, as in sasl.jaas.config:
//
//	org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b";
type LoginModule struct {
	Class   string
	Options map[string]string
}

// ParseLoginModule reads a line of sasl.jaas.config, which has exactly one entry. Its errors never
// repeat what the line says, as that has passwords. Source: Kafka's JaasConfig.
func ParseLoginModule(line string) (LoginModule, error) {
	modules, rest, err := parseModules(&jaasReader{text: line})
	switch {
	case err != nil:
		return LoginModule{}, err
	case len(modules) != 1 || rest:
		return LoginModule{}, fmt.Errorf("it has %d login modules; one is needed", len(modules))
	}
	return modules[0], nil
}

// ParseLoginFile reads a JAAS file, and returns its entries by their names, such as KafkaServer.
func ParseLoginFile(text string) (map[string][]LoginModule, error) {
	r := &jaasReader{text: text}
	all := map[string][]LoginModule{}
	for {
		name := r.next()
		if name == "" {
			return all, nil
		}
		if name[0] == '#' {
			return nil, fmt.Errorf("line %d: JAAS has no comments with #; write //", r.line())
		}
		if open := r.next(); open != "{" {
			return nil, fmt.Errorf("line %d: { is missing after the name of an entry", r.line())
		}
		modules, closed, err := parseModules(r)
		if err != nil {
			return nil, err
		}
		if !closed || r.next() != ";" {
			return nil, fmt.Errorf("line %d: }; is missing after an entry", r.line())
		}
		all[name] = modules
	}
}

// parseModules reads login modules until the text ends, or a } closes them.
func parseModules(r *jaasReader) (all []LoginModule, closed bool, err error) {
	for {
		m := LoginModule{Class: r.next(), Options: map[string]string{}}
		if m.Class == "" || m.Class == "}" {
			return all, m.Class == "}", nil
		}
		switch flag := strings.ToLower(r.next()); flag {
		case "required", "requisite", "sufficient", "optional":
		default:
			return nil, false, fmt.Errorf("line %d: expected the flag required after the class of the login module", r.line())
		}
		for key := r.next(); key != ";"; key = r.next() {
			if r.next() != "=" {
				return nil, false, fmt.Errorf(`line %d: write options as name="value", and a ; after the last`, r.line())
			}
			m.Options[key] = r.next()
			if !utf8.ValidString(key) || !utf8.ValidString(m.Options[key]) {
				return nil, false, fmt.Errorf("line %d: an option is not valid UTF-8; save the file as UTF-8", r.line())
			}
		}
		all = append(all, m)
	}
}

// A jaasReader splits a text into words, quoted strings and signs, as Java's StreamTokenizer does
// for Kafka. At the end of the text next returns "".
type jaasReader struct {
	text string
	at   int
}

func (r *jaasReader) line() int { return 1 + strings.Count(r.text[:r.at], "\n") }

// next returns the next token. An empty string in quotes and the end of the text look the same.
func (r *jaasReader) next() string {
	r.skipSpace()
	if r.at == len(r.text) {
		return ""
	}
	switch c := r.text[r.at]; c {
	case '"', '\'':
		return r.quoted(c)
	case ';', '=', '{', '}':
		r.at++
		return string(c)
	}
	begin := r.at
	for r.at < len(r.text) && !strings.ContainsRune(" \t\r\n;={}\"'", rune(r.text[r.at])) {
		r.at++
	}
	return r.text[begin:r.at]
}

func (r *jaasReader) skipSpace() {
	for {
		r.at += len(r.text[r.at:]) - len(strings.TrimLeft(r.text[r.at:], " \t\r\n"))
		end := ""
		switch rest := r.text[r.at:]; {
		case strings.HasPrefix(rest, "//"):
			end = "\n"
		case strings.HasPrefix(rest, "/*"):
			end = "*/"
		default:
			return
		}
		if n := strings.Index(r.text[r.at:], end); n >= 0 {
			r.at += n + len(end)
		} else {
			r.at = len(r.text)
		}
	}
}

// quoted reads a string up to its closing quote.
func (r *jaasReader) quoted(quote byte) string {
	var b strings.Builder
	for r.at++; r.at < len(r.text); r.at++ {
		switch c := r.text[r.at]; {
		case c == quote:
			r.at++
			return b.String()
		case c == '\\' && r.at+1 < len(r.text):
			r.at++
			b.WriteString(unescape(r.text[r.at]))
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}

func unescape(c byte) string {
	if i := strings.IndexByte("ntrfbav", c); i >= 0 {
		return "\n\t\r\f\b\a\v"[i : i+1]
	}
	return string(c)
}
