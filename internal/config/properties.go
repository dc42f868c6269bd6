package config

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"ottla/internal/base/textfile"
)

// pathKey matches the keys whose values are paths, or lists of them.
var pathKey = regexp.MustCompile(`\.(dirs?|location|file|path|login\.config)$`)

// ReadSettings returns the settings of a properties file in their order, with their line numbers.
// It does not expand variables.
//
// A value in UTF-8 without a byte order mark keeps the ISO 8859-1 reading of Java, so that names
// and passwords match those of Java clients. Such a setting still has its AsUTF8. The exceptions
// are paths (see choosePaths), and the credentials of librdkafka, which reads UTF-8.
func ReadSettings(path string) ([]textfile.Property, error) {
	all, err := textfile.ReadProperties(path)
	for i, p := range all {
		switch {
		case p.AsUTF8 == "":
		case pathKey.MatchString(p.Key):
			all[i].Value, all[i].AsUTF8 = choosePaths(p.Value, p.AsUTF8), ""
		case p.Key == "sasl.username", p.Key == "sasl.password":
			all[i].Value, all[i].AsUTF8 = p.AsUTF8, ""
		}
	}
	return all, err
}

// ReadProperties returns the result of ReadSettings by key. The last setting of a key counts.
func ReadProperties(path string) (map[string]string, error) {
	all, err := ReadSettings(path)
	if err != nil {
		return nil, err
	}
	values := make(map[string]string, len(all))
	for _, p := range all {
		values[p.Key] = p.Value
	}
	return values, nil
}

// readProviderFile reads the file of a ${file:…} reference. Unlike server.properties, it is UTF-8
// in Kafka. Source: FileConfigProvider.
func readProviderFile(path string) (map[string]string, error) {
	all, err := textfile.ReadProperties(path)
	if err != nil {
		return nil, err
	}
	values := make(map[string]string, len(all))
	for _, p := range all {
		values[p.Key] = cmp.Or(p.AsUTF8, p.Value)
		if filepath.IsAbs(p.AsUTF8) { // earlier releases read ISO 8859-1 here, and may have put data there
			values[p.Key] = choosePaths(p.Value, p.AsUTF8)
		}
	}
	return values, nil
}

// choosePaths picks between the two readings of a list of paths. Each path is the one that an
// editor shows, unless Java's reading exists: Apache Kafka has then put the data there.
func choosePaths(asJava, asUTF8 string) string {
	paths := strings.Split(asUTF8, ",")
	for i, path := range strings.Split(asJava, ",") {
		if _, err := os.Lstat(strings.TrimSpace(path)); !os.IsNotExist(err) {
			paths[i] = path
		}
	}
	return strings.Join(paths, ",")
}
