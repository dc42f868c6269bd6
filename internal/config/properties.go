package config

import (
	"regexp"

	"ottla/internal/base/textfile"
)

// pathKey matches the keys whose values are paths, or lists of them.
var pathKey = regexp.MustCompile(`\.(dirs?|location|file|path|login\.config)$`)

// readSettings returns the settings of a properties file in their order. As in Java, the file is
// ISO 8859-1 unless it has a byte order mark, so that names and passwords match those of Java
// clients. It does not expand variables.
func readSettings(path string) ([]textfile.Property, error) {
	all, err := textfile.ReadProperties(path, textfile.Latin1)
	for _, p := range all {
		// With a misread path, a node would start on a new and empty directory. The two credentials
		// are keys of librdkafka, which reads UTF-8. For other keys, a broker only warns.
		mustBeUnambiguous := pathKey.MatchString(p.Key) || p.Key == "sasl.username" || p.Key == "sasl.password"
		if p.LooksLikeUTF8 && mustBeUnambiguous {
			return nil, &textfile.Error{Name: path, Line: p.Line, Cause: p.Key +
				` has UTF-8, which Kafka reads as ISO 8859-1; write escapes such as \u00fc for ü, or \u00c3\u00bc if Kafka has made it Ã¼`}
		}
	}
	return all, err
}

// ReadProperties returns the settings of a properties file by key. The last of a key counts.
func ReadProperties(path string) (map[string]string, error) { return byKey(readSettings(path)) }

func byKey(all []textfile.Property, err error) (map[string]string, error) {
	if err != nil {
		return nil, err
	}
	values := make(map[string]string, len(all))
	for _, p := range all {
		values[p.Key] = p.Value
	}
	return values, nil
}
