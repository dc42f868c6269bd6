package config

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"ottla/internal/base/javaregexp"
)

const kerberosRulesKey = "sasl.kerberos.principal.to.local.rules"

// KerberosRules turn Kerberos principals into users. The first rule that applies decides. Source:
// Kafka's KerberosShortNamer.
type KerberosRules []kerberosRule

// A kerberosRule is RULE:[components:format](match)s/pattern/replacement/g/L, of which all after
// the brackets is optional, or DEFAULT.
type kerberosRule struct {
	text       string
	components int
	format     string               // $0 is the realm, $1 and $2 are the components
	match      *regexp.Regexp       // nil matches all
	replacer   *javaregexp.Replacer // may be nil
	times      int                  // how many matches are replaced; -1 for all
	change     func(string) string  // to lower or upper case; nil for neither
}

var (
	kerberosRuleForm = regexp.MustCompile(`^RULE:\[(\d+):([^\]]*)\](\(([^)]*)\))?(s/([^/]*)/([^/]*)/(g)?)?/?([LU])?$`)
	kerberosRulePart = regexp.MustCompile(`\$\d*`)
)

// KerberosRules returns sasl.kerberos.principal.to.local.rules. The error names the rule at fault.
func (s Scope) KerberosRules() (KerberosRules, error) {
	var rules KerberosRules
	for _, text := range s.List(kerberosRulesKey) {
		r, err := parseKerberosRule(text)
		if err != nil {
			return nil, fmt.Errorf("the rule %s: %w", text, err)
		}
		rules = append(rules, r)
	}
	return rules, nil
}

func parseKerberosRule(text string) (r kerberosRule, err error) {
	r.text = text
	if text == "DEFAULT" {
		return r, nil
	}
	m := kerberosRuleForm.FindStringSubmatch(text)
	if m == nil {
		return r, errors.New("write DEFAULT, or a rule such as RULE:[1:$1@$0](.*@EXAMPLE.COM)s/@.*//L, with commas between rules and none inside")
	}
	if r.components, err = strconv.Atoi(m[1]); err != nil {
		return r, err
	}
	r.format = m[2]
	for _, part := range kerberosRulePart.FindAllString(r.format, -1) {
		if n, err := strconv.Atoi(part[1:]); err != nil || n > r.components {
			return r, fmt.Errorf("%s is neither $0, the realm, nor one of the %d components", part, r.components)
		}
	}
	if m[3] != "" {
		if r.match, err = javaregexp.Whole(m[4]); err != nil {
			return r, err
		}
	}
	r.times = map[string]int{"": 1, "g": -1}[m[8]]
	r.change = map[string]func(string) string{"L": strings.ToLower, "U": strings.ToUpper}[m[9]]
	if m[5] != "" {
		r.replacer, err = javaregexp.NewReplacer(m[6], m[7])
	}
	return r, err
}

// User returns the user of the principal with these components in a realm. DEFAULT applies to the
// principals of defaultRealm, and gives their first component.
func (rules KerberosRules) User(components []string, realm, defaultRealm string) (string, error) {
	principal := strings.Join(components, "/") + "@" + realm
	// Otherwise two principals could look the same to a rule.
	if n := len(components); n < 1 || n > 2 || strings.ContainsAny(strings.Join(components, "")+realm, "/@") {
		return "", fmt.Errorf("the principal %q is neither name@REALM nor name/host@REALM", principal)
	}
	for _, r := range rules {
		user, applies := components[0], realm == defaultRealm
		if r.text != "DEFAULT" {
			user, applies = r.apply(append([]string{realm}, components...))
		}
		switch {
		case !applies:
		case user == "" || strings.ContainsAny(user, "/@"):
			return "", fmt.Errorf("the rule %s of %s turns %s into %q, but a user needs a name without / and @", r.text, kerberosRulesKey, principal, user)
		default:
			return user, nil
		}
	}
	return "", fmt.Errorf("no rule of %s applies to %s; DEFAULT applies to the realm %s", kerberosRulesKey, principal, defaultRealm)
}

// apply takes the realm, followed by the components.
func (r *kerberosRule) apply(parts []string) (user string, applies bool) {
	if len(parts)-1 != r.components {
		return "", false
	}
	user = kerberosRulePart.ReplaceAllStringFunc(r.format, func(part string) string {
		n, _ := strconv.Atoi(part[1:]) // the parser has checked it
		return parts[n]
	})
	if r.match != nil && !r.match.MatchString(user) {
		return "", false
	}
	if r.replacer != nil {
		user = r.replacer.Replace(user, r.times)
	}
	if r.change != nil {
		user = r.change(user)
	}
	return user, true
}
