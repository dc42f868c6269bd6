package declare

import (
	"encoding/base64"
)

// A kubernetesSecret is a Secret among the files. A folder often has those of other applications
// too, so what is wrong with one is reported only if a user takes its password from it.
type kubernetesSecret struct {
	at              value
	namespace, name string
	keys            map[string]string
	err             error
}

func readSecret(m mapping) kubernetesSecret {
	m.file = &file{name: m.file.name} // keeps its errors apart
	metadata := m.get("metadata").mapping()
	s := kubernetesSecret{at: m.value, namespace: metadata.get("namespace").text(), name: metadata.get("name").text(), keys: map[string]string{}}
	if m.get("sops").isSet() {
		s.err = m.errorf("the Secret %s is encrypted with SOPS; decrypt it first", s.name)
		return s
	}
	for key, v := range m.get("data").mapping().all() {
		decoded, err := base64.StdEncoding.DecodeString(v.text())
		if err != nil {
			v.fail("%s is not base64; plain text belongs below stringData", key)
		}
		s.keys[key] = string(decoded)
	}
	for key, v := range m.get("stringData").mapping().all() {
		s.keys[key] = v.text()
	}
	s.err = m.file.err()
	return s
}

type kubernetesSecrets []kubernetesSecret

// keys returns the keys of the Secret that a resource in a namespace means by a name, or nil if
// there is none. A resource without a namespace gets one when it is applied, so it matches any
// namespace unless there is an exact match. An invalid or ambiguous Secret is an error.
func (all kubernetesSecrets) keys(namespace, name string) (map[string]string, error) {
	var exact, possible []kubernetesSecret
	for _, s := range all {
		switch {
		case s.name != name:
		case s.namespace == namespace:
			exact = append(exact, s)
		case s.namespace == "" || namespace == "":
			possible = append(possible, s)
		}
	}
	if len(exact) > 0 {
		possible = exact
	}
	switch {
	case len(possible) == 0:
		return nil, nil
	case len(possible) == 1:
		return possible[0].keys, possible[0].err
	case possible[0].namespace == possible[1].namespace:
		return nil, possible[1].at.errorf("the Secret %s is already declared at %s", name, possible[0].at.place())
	}
	return nil, possible[1].at.errorf("the Secret %s is also in the namespace %s, at %s; set the namespace of its KafkaUser, or leave one Secret out",
		name, possible[0].namespace, possible[0].at.place())
}
