package tablehost

import (
	"context"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/schema"
	"ottla/internal/table"
)

// Kafka has no ACLs for tables, so those of the topic apply:
//
//   - Describe shows a table, and Read opens it in the catalog.
//   - A change needs Read and AlterConfigs: a table exports its topic.
//   - ACLs go by name, and may be meant for a later topic. So once a table's topic is deleted, all
//     of this also needs Alter on the cluster.

// authorize fails unless the session in ctx may do all of ops to a table.
func (s *Service) authorize(ctx context.Context, img *metadata.Image, t *table.Definition, ops ...auth.Operation) error {
	if img.TableTopic(t) == nil && !s.isAdministrator(ctx) {
		return kerr.ClusterAuthorizationFailed
	}
	return s.authorizeTopic(ctx, t.Spec.Topic, ops...)
}

func (s *Service) authorizeTopic(ctx context.Context, topic string, ops ...auth.Operation) error {
	for _, op := range ops {
		if !s.o.Authorize(ctx, op, auth.Topic, topic) {
			return kerr.TopicAuthorizationFailed
		}
	}
	return nil
}

func (s *Service) isAdministrator(ctx context.Context) bool {
	return s.o.Authorize(ctx, auth.Alter, auth.Cluster, auth.ClusterName)
}

// authorizeCreation also checks the subject, whose fields the table reveals, and the name, which
// must not pass for that of an unrelated topic's table.
func (s *Service) authorizeCreation(ctx context.Context, spec protocol.TableSpec) error {
	if err := s.authorizeTopic(ctx, spec.Topic, auth.Read, auth.AlterConfigs); err != nil {
		return err
	}
	if topic := schema.SubjectTopic(spec.Subject); spec.Subject != "" && s.authorizeTopic(ctx, topic, auth.Describe) != nil {
		return errcode.New(kerr.TopicAuthorizationFailed, "The subject needs the permission DESCRIBE on the topic %.250s.", topic)
	}
	if own := protocol.TableName(spec.Topic); !strings.HasPrefix(spec.Name+"_", own+"_") && !s.isAdministrator(ctx) {
		return errcode.New(kerr.ClusterAuthorizationFailed, "A name that does not begin with %.250s_ needs the permission ALTER on the cluster.", own)
	}
	if s.isDefaultOfOthers(ctx, spec) && !s.isAdministrator(ctx) {
		return errcode.New(kerr.TopicAuthorizationFailed, "%.250s is the default table name of another topic, on which you lack the permission ALTER_CONFIGS. "+
			"Choose a longer name, such as --name %.250[1]s_2.", spec.Name)
	}
	return nil
}

// isDefaultOfOthers reports whether a new table would have the default name of a topic that the
// session in ctx may not alter. shop.eu.orders and shop-eu.orders have the same one, for example.
func (s *Service) isDefaultOfOthers(ctx context.Context, spec protocol.TableSpec) bool {
	for topic := range s.o.View.Image().Topics() {
		if len(topic.Name) == len(spec.Name) && protocol.TableName(topic.Name) == spec.Name && s.authorizeTopic(auth.Quietly(ctx), topic.Name, auth.AlterConfigs) != nil {
			return true
		}
	}
	return false
}

// readable returns the tables of the built-in catalog that the sender of a request may read.
func (s *Service) readable(r *http.Request) (tables []*table.Definition) {
	img, ctx := s.o.View.Image(), auth.Quietly(r.Context())
	for t := range img.Tables() {
		if t.Pointer != "" && s.authorize(ctx, img, t, auth.Read) == nil {
			tables = append(tables, t)
		}
	}
	return tables
}
