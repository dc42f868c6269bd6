package clientconfig

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/base/secretfile"
	"ottla/internal/base/textfile"
	"ottla/internal/config"
)

// A Profile is a file of client properties with a name.
type Profile struct {
	Name     string `json:"name"`
	Current  bool   `json:"current" doc:"commands that name no cluster use it"`
	Brokers  string `json:"brokers" doc:"bootstrap.servers"`
	Protocol string `json:"protocol" doc:"security.protocol; empty if it is not set"`
	File     string `json:"file"`
}

// Profiles is a user's directory of profiles. It has a file NAME.properties for each, and a file
// "current" with the name of one.
type Profiles struct{ dir string } // empty if the user has no home

const (
	profileVariable = "OTTLA_PROFILE"
	profileSuffix   = ".properties"
	currentFile     = "current"
)

var profileName = regexp.MustCompile(`^\w[\w.-]*$`)

// ProfilesOf returns the profiles of the user with this environment.
func ProfilesOf(env []string) Profiles {
	for _, home := range [][2]string{{"XDG_CONFIG_HOME", ""}, {"APPDATA", ""}, {"HOME", ".config"}} {
		if dir, _ := lookUpEnv(env, home[0]); dir != "" {
			return Profiles{filepath.Join(dir, home[1], "ottla", "profiles")}
		}
	}
	return Profiles{}
}

// Overriding returns a variable that takes precedence over the current profile, or "".
func Overriding(env []string) string {
	for _, name := range []string{profileVariable, fileVariable, addressVariable} {
		if value, _ := lookUpEnv(env, name); value != "" {
			return name
		}
	}
	return ""
}

func (ps Profiles) path(name string) (string, error) {
	switch {
	case !profileName.MatchString(name):
		return "", fmt.Errorf("%q is not the name of a profile: use letters, digits, '_', '.' and '-'", name)
	case ps.dir == "":
		return "", errors.New("there is no directory for profiles: set HOME or XDG_CONFIG_HOME")
	}
	return filepath.Join(ps.dir, name+profileSuffix), nil
}

// current returns the name of the current profile, or "".
func (ps Profiles) current() (string, error) {
	if ps.dir == "" {
		return "", nil
	}
	path := filepath.Join(ps.dir, currentFile)
	if _, err := os.Stat(path); err != nil { // also if the home is another user's, as in a service
		return "", nil
	}
	name, err := textfile.ReadFile(path)
	if name = strings.TrimSpace(name); err == nil && name == "" {
		err = fmt.Errorf("%s is empty", path)
	}
	if err != nil {
		return "", fmt.Errorf("the current profile: %w (choose one: ottla profile use NAME)", err)
	}
	return name, nil
}

// Find returns a profile without its properties, or an error if there is none of that name.
func (ps Profiles) Find(name string) (Profile, error) {
	path, err := ps.path(name)
	if err != nil {
		return Profile{}, err
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return Profile{}, fmt.Errorf("there is no profile %s (see: ottla profile list)", name)
	}
	current, _ := ps.current() // if it cannot be read, none is current
	return Profile{Name: name, Current: name == current, File: path}, nil
}

// read is like Find, and adds what the properties say. It resolves no references.
func (ps Profiles) read(name string) (Profile, error) {
	p, err := ps.Find(name)
	if err != nil {
		return p, err
	}
	c, err := merge(Sources{Explicit: true, Profile: &name}, ps)
	if err == nil {
		p.Brokers, p.Protocol = c.address.text, strings.ToUpper(c.values["security.protocol"])
	}
	return p, err
}

// List returns the profiles by name, and the errors of those that cannot be read.
func (ps Profiles) List() (profiles []Profile, err error) {
	entries, err := os.ReadDir(ps.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	errs := []error{err}
	for _, entry := range entries {
		if name, ok := strings.CutSuffix(entry.Name(), profileSuffix); ok && profileName.MatchString(name) {
			p, err := ps.read(name)
			profiles, errs = append(profiles, p), append(errs, err)
		}
	}
	return profiles, errors.Join(errs...)
}

// Create saves the properties of the sources in a new file that only its owner can read. References
// stay unresolved, and relative paths become absolute. It leaves out unknown keys, and returns a
// warning for each.
func (ps Profiles) Create(name string, s Sources) (p Profile, warnings []string, err error) {
	path, err := ps.path(name)
	if err != nil {
		return p, nil, err
	}
	c, err := merge(s, ps)
	if err != nil {
		return p, nil, err
	}
	text, err := c.profileText()
	if err != nil {
		return p, nil, err
	}
	if err = os.MkdirAll(ps.dir, 0o700); err == nil {
		err = secretfile.Create(path, []byte(text))
	}
	if errors.Is(err, fs.ErrExist) {
		return p, nil, fmt.Errorf("profile %s exists: edit %s, or delete the profile first", name, path)
	}
	if err != nil {
		return p, nil, err
	}
	p, err = ps.read(name)
	return p, c.Warnings(), err
}

// profileText returns the properties of a config whose references are not resolved.
func (c *Config) profileText() (string, error) {
	if c.address.from == "" {
		return "", errors.New("a profile needs an address: add -b host:port")
	}
	if _, err := c.Seeds(); err != nil && !strings.Contains(c.address.text, "${") {
		return "", err
	}
	if err := c.checkSecurityKeys(); err != nil {
		return "", err
	}
	values := maps.Clone(c.values)
	values[addressKey] = c.address.text
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(values)) {
		value := values[key]
		if strings.HasSuffix(key, ".location") || strings.HasSuffix(key, ".file") {
			value = absolute(value)
		}
		text.WriteString(textfile.FormatProperty(key, value) + "\n")
	}
	return text.String(), nil
}

// absolute returns the absolute path of a file that exists. Any other value, such as a reference,
// stays as it is.
func absolute(value string) string {
	path, err := filepath.Abs(value)
	if _, missing := os.Stat(value); err != nil || missing != nil {
		return value
	}
	return path
}

// Use makes a profile the current one, if it can be read.
func (ps Profiles) Use(name string) (Profile, error) {
	p, err := ps.read(name)
	if err != nil {
		return p, err
	}
	p.Current = true
	return p, secretfile.Replace(filepath.Join(ps.dir, currentFile), []byte(name+"\n"))
}

// UseNone leaves no profile current.
func (ps Profiles) UseNone() error {
	if ps.dir == "" {
		return nil
	}
	if err := os.Remove(filepath.Join(ps.dir, currentFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Delete deletes a profile that Find has returned. If it is the current one, none is afterwards.
func (ps Profiles) Delete(p Profile) error {
	if p.Current {
		if err := ps.UseNone(); err != nil {
			return err
		}
	}
	return os.Remove(p.File)
}

// chosenProfile returns the profile that a flag or a variable names. ok is false if neither does.
func (s Sources) chosenProfile() (name string, ok bool, err error) {
	switch {
	case s.Profile != nil && s.File != nil:
		return "", false, errors.New("a profile and a file of client properties cannot be combined: -X overrides single properties")
	case s.Profile != nil:
		return *s.Profile, true, nil
	case s.Explicit || s.File != nil:
		return "", false, nil
	}
	name, ok = lookUpEnv(s.Env, profileVariable)
	for _, other := range []string{fileVariable, addressVariable} {
		if value, _ := lookUpEnv(s.Env, other); ok && value != "" {
			return "", false, fmt.Errorf("%s and %s are both set, and may mean different clusters: unset one, or add --profile", profileVariable, other)
		}
	}
	return name, ok, nil
}

// readProfile returns the properties of a profile.
func (c *Config) readProfile(ps Profiles, name string) (map[string]string, error) {
	p, err := ps.Find(name)
	if err != nil {
		return nil, err
	}
	c.profile = name
	c.address.suspect("profile " + name + " has no " + addressKey) // counts only if no source has one
	properties, err := config.ReadProperties(p.File)
	if err != nil {
		return nil, fmt.Errorf("profile %s: %w", name, err)
	}
	return properties, nil
}

// Profile returns the name of the profile that the properties come from, or "".
func (c *Config) Profile() string { return c.profile }
