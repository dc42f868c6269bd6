package declare

import (
	"fmt"
	"strconv"

	"go.yaml.in/yaml/v3"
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
		// Kubernetes reads YAML 1.1. The library applies its booleans when it decodes into a bool.
		if isTrue := false; v.node.Style == 0 && v.node.Decode(&isTrue) == nil {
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
