package declare

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// The words that only YAML 1.1, which Kubernetes reads, takes for booleans.
var (
	trueWords  = strings.Fields("y Y yes Yes YES on On ON")
	falseWords = strings.Fields("n N no No NO off Off OFF")
)

// asKubernetes returns a scalar as an operator gets it from Kubernetes, which converts YAML to
// JSON: Helm's 8.64e+07 is 86400000, 0x10 is 16, and yes is true. It returns a quoted scalar, and
// any other value, as it is. Source: YAMLToJSON of sigs.k8s.io/yaml.
func (v value) asKubernetes() value {
	if !v.is(yaml.ScalarNode) {
		return v
	}
	switch scalar := v.tree().(type) {
	case float64:
		v.node = stringNode(strconv.FormatFloat(scalar, 'f', -1, 64))
	case bool, int, int64, uint64:
		v.node = stringNode(fmt.Sprint(scalar))
	case string:
		if isTrue := slices.Contains(trueWords, scalar); v.node.Style == 0 && (isTrue || slices.Contains(falseWords, scalar)) {
			v.node = stringNode(strconv.FormatBool(isTrue))
		}
	}
	return v
}

// entriesAsKubernetes returns a copy of a mapping, with [value.asKubernetes] applied to each entry.
func (v value) entriesAsKubernetes() value {
	if !v.is(yaml.MappingNode) {
		return v
	}
	converted := newMapping()
	for key, entry := range v.mapping().all() {
		node := *entry.asKubernetes().node
		node.Line = entry.line
		put(converted, key, &node)
	}
	v.node = converted
	return v
}
