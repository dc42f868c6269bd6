package records

import (
	"regexp"
	"strings"
	"testing"

	"ottla/internal/base/uuid"
)

func TestDeadLetterTopicNames(t *testing.T) {
	id, valid := uuid.UUID{0: 0xff, 15: 1}, regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)
	long := strings.Repeat("x", maxEscapedGroup)
	for group, readable := range map[string]bool{"shop.order-workers": true, "a_41 %/\xff": true, long: true, long + "x": false} {
		name := DeadLetterTopic(group, id)
		source, ok := DeadLetterSource(name)
		if got, known := DeadLetterGroup(name); !valid.MatchString(name) || !ok || source != id || known != readable || known && got != group {
			t.Errorf("%q has the topic %s, of %v and %q", group, name, source, got)
		}
	}
	for _, name := range []string{"jobs", DeadLetterTopicPrefix, DeadLetterTopicPrefix + "jobs", DeadLetterTopicPrefix + "." + id.String()} {
		if IsInternal(name) {
			t.Errorf("%s counts as internal", name)
		}
	}
}
