package faults

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
)

// topicFields are the fields of kmsg's requests that hold the names or the ids of topics.
var topicFields = []string{"Topic", "TopicID", "TopicNames", "SubscribedTopicNames"}

// topicsOf returns the topics that a request names, at any depth.
func topicsOf(req kmsg.Request, img *metadata.Image) (names []string) {
	var walk func(v reflect.Value, isTopic bool)
	walk = func(v reflect.Value, isTopic bool) {
		switch v = reflect.Indirect(v); {
		case v.Kind() == reflect.Struct:
			for field, value := range v.Fields() {
				if field.IsExported() {
					walk(value, slices.Contains(topicFields, field.Name))
				}
			}
		case v.Kind() == reflect.Slice && (isTopic || v.Type().Elem().Kind() == reflect.Struct):
			for i := range v.Len() {
				walk(v.Index(i), isTopic)
			}
		case isTopic && v.Kind() == reflect.String:
			names = append(names, v.String())
		case isTopic && v.Kind() == reflect.Array:
			if t := img.Topic(uuid.UUID(v.Interface().([16]byte))); t != nil {
				names = append(names, t.Name)
			}
		}
	}
	walk(reflect.ValueOf(req), false)
	return names
}

// namesTopics reports whether topicsOf can find a topic in a request of this kind.
func namesTopics(req kmsg.Request) bool { return hasTopicField(reflect.TypeOf(req)) }

func hasTopicField(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice:
		return hasTopicField(t.Elem())
	case reflect.Struct:
		for field := range t.Fields() {
			if field.IsExported() && (slices.Contains(topicFields, field.Name) || hasTopicField(field.Type)) {
				return true
			}
		}
	}
	return false
}
