package declare

import (
	"path/filepath"
	"regexp"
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

// readKustomization notes the entries by which Kustomize may add or change topics and users.
func (f *Files) readKustomization(m mapping) {
	f.notef("%s: a Kustomization is skipped", m.place())
	for key, v := range m.all() {
		changes := false
		switch key {
		case "resources", "bases", "components":
			for _, entry := range v.list() {
				entry.name = entry.text()
				f.kustomized = append(f.kustomized, entry)
			}
		case "namePrefix", "nameSuffix":
			changes = v.text() != ""
		case "patches", "patchesJson6902", "patchesStrategicMerge":
			changes = slices.ContainsFunc(v.list(), mayPatchKafka)
		case "replacements", "vars", "transformers", "generators", "helmCharts":
			changes = len(v.list()) > 0
		case "commonAnnotations":
			changes = v.mapping().get(pauseAnnotation).isSet() || v.mapping().get(managedAnnotation).isSet()
		}
		if changes {
			f.noteUnrendered(v)
		}
	}
}

// mayPatchKafka reports whether a patch may be for a KafkaTopic or a KafkaUser. The kind of its
// target is a regular expression.
func mayPatchKafka(patch value) bool {
	if !patch.is(yaml.MappingNode) {
		return true
	}
	kind := patch.mapping().get("target").mapping().get("kind").text()
	pattern, err := regexp.Compile("^(?:" + kind + ")$")
	return kind == "" || err != nil || pattern.MatchString("KafkaTopic") || pattern.MatchString("KafkaUser")
}

// checkKustomized notes the resources of Kustomizations that are not among the files read.
func (f *Files) checkKustomized() {
	for _, v := range f.kustomized {
		if !f.visited[absolute(filepath.Join(filepath.Dir(v.file.name), v.name))] {
			f.noteUnrendered(v)
		}
	}
}

func (f *Files) noteUnrendered(v value) {
	f.notef("%s: %q is not applied; %s", v.place(), v.name, kustomizeRemedy)
	f.unrendered = append(f.unrendered, v)
}

// absolute returns the absolute form of a path, or the path if the working directory is gone.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
