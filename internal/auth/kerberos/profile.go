package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/base/textfile"
	"ottla/internal/config"
)

// A Profile is what a krb5.conf says, in its order. Source: MIT's manual page krb5.conf(5).
//
// gokrb5's own reader skips included files, and refuses or panics at what distributions ship, such
// as dns_canonicalize_hostname = fallback and nested braces.
type Profile []Relation

// A Relation is name = value in a section, or in a subsection such as a realm.
type Relation struct{ Section, Subsection, Name, Value string }

// mostNested bounds a cycle of included files.
const mostNested = 10

// ReadProfile returns the krb5.conf of a login: its own, those of $KRB5_CONFIG, or /etc/krb5.conf.
// Only the last may be missing.
func ReadProfile(l config.KerberosLogin) (p Profile, err error) {
	if l.Realm != "" {
		p = Profile{{"libdefaults", "", "default_realm", l.Realm}}
		for kdc := range strings.SplitSeq(l.KDCs, ":") {
			if last := &p[len(p)-1]; isPort.MatchString(kdc) && last.Name == "kdc" {
				last.Value += ":" + kdc
			} else {
				p = append(p, Relation{"realms", l.Realm, "kdc", kdc})
			}
		}
	}
	overrides := len(p)
	switch paths := cmp.Or(l.Krb5Conf, os.Getenv("KRB5_CONFIG")); {
	case l.InlineKrb5Conf != "": // it may be a client's, which must not have a broker read a file
		err = p.parse(config.InlineKrb5ConfOption, l.InlineKrb5Conf, 0)
	case paths == "":
		if _, missing := os.Stat("/etc/krb5.conf"); !errors.Is(missing, fs.ErrNotExist) {
			err = p.read("/etc/krb5.conf", mostNested)
		}
	default:
		for _, path := range filepath.SplitList(paths) {
			err = errors.Join(err, p.read(path, mostNested))
		}
	}
	rest := slices.DeleteFunc(p[overrides:], func(r Relation) bool { return l.Realm != "" && r.Subsection == l.Realm && r.Name == "kdc" })
	return p[:overrides+len(rest)], err
}

var (
	isPort        = regexp.MustCompile(`^\d+$`)
	includedName  = regexp.MustCompile(`^([\w-]+|[^.].*\.conf)$`)
	directiveLine = regexp.MustCompile(`^(include|includedir|module)\s+([^=\s].*)$`)
	sectionLine   = regexp.MustCompile(`^\[\s*([^\]]*?)\s*\]`)
	// MIT has no comments after a value, but people write them, and no value that is used has one.
	comment = regexp.MustCompile(`(^|\s)[#;].*`)
)

func (p *Profile) read(path string, depth int) error {
	text, err := textfile.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read krb5.conf: %w", err)
	}
	return p.parse(path, text, depth)
}

// parse appends the relations of a text. depth is how many levels of files it may include.
func (p *Profile) parse(name, text string, depth int) error {
	var section string
	var open []string // the subsections
	var last string   // the name on the line before, whose brace may stand on this one
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(comment.ReplaceAllString(line, ""))
		key, value, isRelation := strings.Cut(line, "=")
		key, value = strings.Trim(key, " \t*\""), strings.Trim(value, " \t\"")
		cause := ""
		switch directive, header := directiveLine.FindStringSubmatch(line), sectionLine.FindStringSubmatch(line); {
		case line == "":
			continue
		case directive != nil:
			if err := p.include(directive[1], directive[2], depth); err != nil {
				cause = err.Error()
			}
		case header != nil && len(open) > 0:
			cause = "} is missing before this section"
		case header != nil:
			section = strings.ToLower(header[1])
		case section == "": // MIT skips all before the first section
		case line == "{" && last != "":
			open = append(open, last)
		case strings.HasPrefix(line, "}") && len(open) > 0:
			open = open[:len(open)-1]
		case !isRelation || key == "":
			cause = "expected name = value"
		case value == "{":
			open = append(open, key)
		case strings.HasPrefix(value, "{") && section == "realms":
			cause = "begin a new line after {"
		case value != "" && len(open) < 2:
			*p = append(*p, Relation{section, strings.Join(open, ""), strings.ToLower(key), value})
		}
		if cause != "" {
			return &textfile.Error{Name: name, Line: i + 1, Cause: cause}
		}
		if last = ""; isRelation && value == "" {
			last = key
		}
	}
	return nil
}

func (p *Profile) include(directive, path string, depth int) error {
	switch {
	case depth == 0 || directive == "module":
		return fmt.Errorf("%s is not possible here: put the settings into this text", directive)
	case directive == "include":
		return p.read(path, depth-1)
	}
	files, err := os.ReadDir(path)
	for _, f := range files {
		if includedName.MatchString(f.Name()) && !f.IsDir() && err == nil {
			err = p.read(filepath.Join(path, f.Name()), depth-1)
		}
	}
	return err
}

// Default returns the first value of a name in [libdefaults], or "".
func (p Profile) Default(name string) string {
	for _, r := range p {
		if r.Section == "libdefaults" && r.Subsection == "" && r.Name == name {
			return r.Value
		}
	}
	return ""
}

// String returns a krb5.conf with the same defaults, KDCs and realms of domains.
func (p Profile) String() string {
	var b strings.Builder
	b.WriteString("[libdefaults]\n") // an empty text would mean the default file
	section := "libdefaults"
	for _, r := range p {
		line := r.Name + " = " + r.Value
		if r.Section == "realms" && r.Name == "kdc" && r.Subsection != "" {
			line = r.Subsection + " = {\n" + line + "\n}"
		} else if r.Subsection != "" || r.Section != "libdefaults" && r.Section != "domain_realm" {
			continue
		}
		if r.Section != section {
			section = r.Section
			fmt.Fprintf(&b, "[%s]\n", section)
		}
		b.WriteString(line + "\n")
	}
	return b.String()
}
