package declare

import (
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Kustomize's own files declare nothing, and are skipped. Kustomize is not run, so the files beside
// them may not be what Kubernetes gets. Pruning by such files would delete what Kustomize adds.

const kustomizeRemedy = "apply the output of Kustomize: kubectl kustomize DIR | ottla apply -f -"

// isKustomization reports whether a document is a Kustomization or a Component. Kustomize finds
// them by the name of the file, and needs neither apiVersion nor kind.
func isKustomization(m mapping) bool {
	if m.get("apiVersion").isSet() {
		return strings.HasPrefix(m.get("apiVersion").text(), "kustomize.config.k8s.io/")
	}
	return !m.get(versionKey).isSet() && slices.Contains([]string{"kustomization.yaml", "kustomization.yml", "Kustomization"}, filepath.Base(m.file.name))
}

// isJSONPatch reports whether a document is a list of the operations of RFC 6902.
func isJSONPatch(v value) bool {
	return v.is(yaml.SequenceNode) && len(v.list()) > 0 && !slices.ContainsFunc(v.list(), func(operation value) bool {
		return !operation.is(yaml.MappingNode) || !operation.mapping().get("op").isSet()
	})
}
