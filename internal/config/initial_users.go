package config

import (
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// initialUsersKey is the counterpart of `kafka-storage format --add-scram`.
const initialUsersKey = "ottla.scram.initial.users"

// An InitialUser is a SCRAM credential with which a cluster begins.
type InitialUser struct {
	Mechanism, Name string
	Password        string // empty if SaltedPassword is set
	Salt            []byte // nil for a random one
	SaltedPassword  []byte // SaltedPassword of RFC 5802, or nil
	Iterations      int
}

// InitialUsers returns the credentials of ottla.scram.initial.users.
func (c *Config) InitialUsers() []InitialUser {
	users, _ := parseInitialUsers(c.String(initialUsersKey)) // the key's rule has accepted it
	return users
}

// initialUserList is the rule of ottla.scram.initial.users.
type initialUserList struct{}

func (initialUserList) check(_ *Key, v value) error {
	_, err := parseInitialUsers(v.text)
	return err
}

func (initialUserList) String() string { return "a list of MECHANISM=[name=NAME,password=PASSWORD]" }

var (
	initialUser      = regexp.MustCompile(`^([\w-]+)=\[((?:"(?:\\.|[^"\\])*"|[^\]"])*)\][\s,;]*`)
	initialUserField = regexp.MustCompile(`^\s*(\w+)=(?:"((?:\\.|[^"\\])*)"|([^,"]*))(?:,|$)`)
	escapedCharacter = regexp.MustCompile(`\\(["\\])`)
)

// parseInitialUsers parses arguments of --add-scram that follow each other. Its errors never repeat
// a password. Source: Kafka's ScramParser.
func parseInitialUsers(text string) ([]InitialUser, error) {
	var users []InitialUser
	for text != "" {
		m := initialUser.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("user %d: write SCRAM-SHA-512=[name=NAME,password=PASSWORD]", len(users)+1)
		}
		u, err := parseInitialUser(m[1], m[2])
		if err == nil && slices.ContainsFunc(users, func(o InitialUser) bool { return o.Name == u.Name && o.Mechanism == u.Mechanism }) {
			err = fmt.Errorf("%s has a credential for %s already", u.Name, u.Mechanism)
		}
		if err != nil {
			return nil, fmt.Errorf("user %d: %w", len(users)+1, err)
		}
		users, text = append(users, u), text[len(m[0]):]
	}
	return users, nil
}

// saltedBytes has the size of a salted password, by SCRAM mechanism.
var saltedBytes = map[string]int{"SCRAM-SHA-256": 32, "SCRAM-SHA-512": 64}

func isScram(mechanism string) bool { return saltedBytes[mechanism] > 0 }

func parseInitialUser(mechanism, fields string) (InitialUser, error) {
	const minIterations, maxIterations = 4096, 16384
	u := InitialUser{Mechanism: mechanism, Iterations: minIterations}
	for fields != "" {
		m := initialUserField.FindStringSubmatch(fields)
		if m == nil {
			return u, errors.New(`write fields as name=value, and a value with , or ] in "quotes"`)
		}
		if err := u.set(m[1], escapedCharacter.ReplaceAllString(m[2], "$1")+m[3]); err != nil {
			return u, err
		}
		fields = fields[len(m[0]):]
	}
	switch {
	case !isScram(mechanism):
		return u, fmt.Errorf("the mechanism is %s, not SCRAM-SHA-256 or SCRAM-SHA-512", mechanism)
	case u.Name == "":
		return u, errors.New("name is missing")
	case (u.Password == "") == (u.SaltedPassword == nil):
		return u, errors.New("give either password or saltedpassword")
	case u.SaltedPassword != nil && (len(u.Salt) == 0 || len(u.SaltedPassword) != saltedBytes[mechanism]):
		return u, fmt.Errorf("saltedpassword needs its salt, and has %d bytes for %s", saltedBytes[mechanism], mechanism)
	case u.Iterations < minIterations || u.Iterations > maxIterations:
		return u, fmt.Errorf("iterations must be between %d and %d", minIterations, maxIterations)
	}
	return u, nil
}

func (u *InitialUser) set(field, text string) (err error) {
	switch field {
	case "name":
		u.Name = text
	case "password":
		u.Password = text
	case "iterations":
		u.Iterations, err = strconv.Atoi(text)
	case "salt":
		u.Salt, err = base64.StdEncoding.DecodeString(text)
	case "saltedpassword":
		u.SaltedPassword, err = base64.StdEncoding.DecodeString(text)
	default:
		return errors.New("the fields are name, password, iterations, salt and saltedpassword")
	}
	if err != nil {
		return errors.New("iterations is a number; salt and saltedpassword are base64")
	}
	return nil
}

// MissingInitialUsers returns a sentence for each SCRAM login of this node that would fail in a new
// cluster, because ottla.scram.initial.users lacks its credential. That covers every broker with
// nothing but SCRAM, as one of its listeners is for other brokers. Only controllers use the key, so
// the result is empty on other nodes.
func (c *Config) MissingInitialUsers() (problems []string) {
	if !c.net.controller {
		return nil
	}
	users := c.InitialUsers()
	for _, l := range c.nodeLogins() {
		mechanism := c.String(l.key)
		module, err := c.Login(l.listener, mechanism)
		if err != nil || !isScram(mechanism) {
			continue
		}
		name, password := module.Options["username"], module.Options["password"]
		i := slices.IndexFunc(users, func(u InitialUser) bool { return u.Name == name && u.Mechanism == mechanism })
		if i < 0 || users[i].Password != "" && users[i].Password != password {
			problems = append(problems, fmt.Sprintf("nodes authenticate as %s at listener %s, and a new cluster has no SCRAM user with that name and password: "+
				"set %[3]s=%[4]s=[name=%[1]s,password=…] on every controller, the counterpart of kafka-storage format --add-scram", name, l.listener, initialUsersKey, mechanism))
		}
	}
	return problems
}

// Quote returns text as a quoted value of a JAAS option, or of a field of an initial user.
func Quote(text string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text) + `"`
}
