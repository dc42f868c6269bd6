package config

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/base/textfile"
)

// loginFile is the system property that names the JAAS file.
const loginFile = "java.security.auth.login.config"

// jvmOptionsEnv has the variables from which Kafka's JVM gets its options. A later one overrides an
// earlier one. Source: kafka-run-class.sh, and the manual of java.
var jvmOptionsEnv = []string{
	"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_JMX_OPTS", "KAFKA_OPTS", "EXTRA_ARGS", "_JAVA_OPTIONS",
}

// SystemProperties are the properties that Kafka's JVM would get by -DNAME=VALUE, by their names.
type SystemProperties map[string]systemProperty

type systemProperty struct {
	text     string
	variable string // the environment variable that sets it
}

// quotedWord matches a word of the variables that Java splits by itself, in which quotes group.
var quotedWord = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|\S)+`)

var quotedPart = regexp.MustCompile(`"([^"]*)"|'([^']*)'`)

// ReadSystemProperties returns the -D options of KAFKA_OPTS, JAVA_TOOL_OPTIONS and the like. env is
// as os.Environ returns it.
func ReadSystemProperties(env []string) SystemProperties {
	vars, all := variables(env), SystemProperties{}
	for _, variable := range jvmOptionsEnv {
		for _, word := range jvmOptions(variable, vars[variable]) {
			if option, ok := strings.CutPrefix(word, "-D"); ok {
				name, text, _ := strings.Cut(option, "=")
				all[name] = systemProperty{text, variable}
			}
		}
	}
	return all
}

// jvmOptions splits the value of a variable into options. Kafka's scripts split at blanks and keep
// quotes. Only quotes around the whole value go, as an env file of Docker leaves them there.
func jvmOptions(variable, text string) []string {
	if !strings.Contains(variable, "JAVA_") {
		if quotedPart.FindString(text) == text && text != "" {
			text = text[1 : len(text)-1]
		}
		return strings.Fields(text)
	}
	words := quotedWord.FindAllString(text, -1)
	for i := range words {
		words[i] = quotedPart.ReplaceAllString(words[i], "$1$2")
	}
	return words
}

// Get returns the value of a property, or an empty string if it is not set.
func (p SystemProperties) Get(name string) string { return p[name].text }

// LoginFile returns the path of the JAAS file, or an empty string if no property names one. The
// error is about a reference in the path.
func (p SystemProperties) LoginFile() (string, error) {
	// A second = tells Java to read no other file. The value may be a URL.
	path, err := p.expand(strings.TrimPrefix(p[loginFile].text, "="))
	if err != nil {
		return "", fmt.Errorf("%s: %w, from the environment, %s", loginFile, err, p[loginFile].variable)
	}
	return strings.TrimPrefix(strings.TrimPrefix(path, "file://"), "file:"), nil
}

// ReadLoginFile returns the entries of a JAAS file by their names, such as KafkaClient. As in Java,
// ${NAME} in the value of an option is replaced by that system property. A property that is not
// set, or is empty, is an error. Source: sun.security.provider.ConfigFile.
func (p SystemProperties) ReadLoginFile(path string) (map[string][]LoginModule, error) {
	text, err := textfile.ReadFile(path)
	if err != nil {
		return nil, err
	}
	entries, err := ParseLoginFile(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, entry := range slices.Sorted(maps.Keys(entries)) {
		for _, m := range entries[entry] {
			if err := p.expandOptions(m.Options); err != nil {
				return nil, fmt.Errorf("%s: entry %s, %w", path, entry, err)
			}
		}
	}
	return entries, nil
}

func (p SystemProperties) expandOptions(options map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		text, err := p.expand(options[name])
		if err == nil && text == "" && options[name] != "" {
			err = fmt.Errorf("the system property %s is empty", options[name])
		}
		if err != nil {
			return fmt.Errorf("option %s: %w", name, err)
		}
		options[name] = text
	}
	return nil
}

// expand replaces each ${NAME} in text. Source: sun.security.util.PropertyExpander.
func (p SystemProperties) expand(text string) (string, error) {
	var errs []error
	text = reference.ReplaceAllStringFunc(text, func(match string) string {
		name := match[len("${") : len(match)-1]
		value, ok := p.lookUp(name)
		if !ok {
			errs = append(errs, fmt.Errorf("%s is not set as a system property; add -D%s=… to KAFKA_OPTS", match, name))
		}
		return value
	})
	return text, errors.Join(errs...)
}

// lookUp returns a property of an option, or one about paths that every JVM has.
func (p SystemProperties) lookUp(name string) (string, bool) {
	if set, ok := p[name]; ok {
		return set.text, true
	}
	switch name {
	case "/", "file.separator":
		return string(filepath.Separator), true
	case "user.home":
		dir, err := os.UserHomeDir()
		return dir, err == nil
	case "user.dir":
		dir, err := os.Getwd()
		return dir, err == nil
	}
	return "", false
}
