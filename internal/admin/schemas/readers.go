package schemas

import (
	"context"
	"fmt"
	"net/http"
)

// TopicsOfReaders returns the topics on which the permission Describe opens a version, or with the
// version 0 the whole subject. Only ottla's registry knows that; for others see [IsNotFound].
func (r *Registry) TopicsOfReaders(ctx context.Context, subject string, version int32) (topics []string, err error) {
	path := "/ottla/topics/" + segment(subject)
	if version != 0 {
		path += fmt.Sprint("/", version)
	}
	err = r.do(ctx, request{what: "find the topics of " + subject, method: http.MethodGet, path: path}, &topics)
	return topics, err
}
