package schemas

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"ottla/internal/base/textfile"
	"ottla/internal/schema"
)

// Types are the names of the schema formats, for people to choose from.
var Types = []string{"avro", "json", "protobuf"}

var typesByExtension = map[string]schema.Type{".avsc": schema.Avro, ".avro": schema.Avro, ".proto": schema.Protobuf, ".json": schema.JSON}

// ReadFile reads a schema from a file, as [Read] does.
func ReadFile(path, typeName string) (Content, error) {
	f, err := os.Open(path)
	if err != nil {
		return Content{}, err
	}
	defer f.Close()
	return Read(path, f, typeName)
}

// Read reads the text of a schema, in the encodings of package textfile. typeName is one of
// [Types], or "" if the extension of name tells the type.
func Read(name string, in io.Reader, typeName string) (Content, error) {
	text, err := textfile.ReadText(name, in)
	if err != nil {
		return Content{}, err
	}
	var top struct{ Type, Schema any }
	_ = json.Unmarshal([]byte(text), &top) // the registry says what is wrong with the text
	c := Content{Type: schema.Type(strings.ToUpper(typeName)), Text: text}
	if c.Type == "" {
		c.Type = typesByExtension[strings.ToLower(filepath.Ext(name))]
		if c.Type == schema.JSON && (top.Type == "record" || top.Type == "enum" || top.Type == "fixed") { // no JSON Schema has these
			c.Type = schema.Avro
		}
	}
	switch _, wrapped := top.Schema.(string); {
	case strings.TrimSpace(text) == "":
		return c, fmt.Errorf("%s is empty", name)
	case wrapped && top.Type == nil: // as a JSON Schema it would accept every value
		return c, fmt.Errorf("%s is a body of the registry's API; save only the text of its field schema", name)
	case c.Type == "":
		return c, fmt.Errorf("the schema type of %s is unknown: name the file *.avsc, *.proto or *.json, or specify the type", name)
	}
	return c, nil
}
