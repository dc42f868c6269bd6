package admin

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/protocol/coordinators"
)

// offlineCoordinator returns an error if a partition of the internal topic is known to have no
// leader. It is for listings that are only shown: unlike [coordinators.Each] it needs no
// permission, and proves nothing by returning nil.
func offlineCoordinator(ctx context.Context, adm *kadm.Client, what, topic string) error {
	m, _ := adm.Metadata(ctx, topic) // without it nothing is known
	for _, p := range m.Topics[topic].Partitions.Sorted() {
		if p.Leader < 0 {
			return CoordinatorsFailed(what, &coordinators.OfflineError{Topic: topic, Partition: p.Partition})
		}
	}
	return nil
}

// CoordinatorsFailed is [Failed] for an error of package coordinators. It names a partition that is
// offline.
func CoordinatorsFailed(what string, err error) error {
	if offline := new(coordinators.OfflineError); errors.As(err, &offline) {
		return Failed(what, err, offline.Error(), "see: ottla cluster health")
	}
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return Failed(what, err, "", "this needs Describe on the coordinators' internal topic")
	}
	if errors.Is(err, kerr.NotCoordinator) {
		return Failed(what, err, "", "a coordinator is moving; try again")
	}
	return Failed(what, err, "", "")
}
