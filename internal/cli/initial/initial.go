// Package initial adds the resources of ottla.initial.topics and ottla.initial.dir to the cluster
// of a broker that `ottla serve` starts. It joins package declare, which knows what to add, and
// package node, which knows when.
package initial

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/declare"
	"ottla/internal/config"
	"ottla/internal/node"
)

// timeout bounds each request, and so how long a cluster that does not respond holds up a start.
const timeout = 10 * time.Second

// Context returns a context with which a broker adds its initial resources when it starts. env has
// the variables for the secrets in the files, and version is that of the program.
func Context(ctx context.Context, env []string, version string) context.Context {
	return node.WithInitialLoader(ctx, func(c *config.Config, logger *slog.Logger) (node.InitialAdder, error) {
		files, err := load(c)
		if err != nil {
			return nil, err
		}
		a := &adder{Adder: declare.Adder{Files: files, Env: env}, version: version, logger: logger}
		a.note(files.Notes)
		return a.attempt, nil
	})
}

func load(c *config.Config) (files *declare.Files, err error) {
	files = &declare.Files{}
	if dir := c.String(config.InitialDirKey); dir != "" {
		if files, err = declare.Load([]string{dir}, strings.NewReader("")); err != nil {
			return nil, fmt.Errorf("%s: %w", config.InitialDirKey, err)
		}
	}
	return files, files.AddTopics(c.InitialTopics())
}

type adder struct {
	declare.Adder
	version string
	logger  *slog.Logger
	noted   []string // each attempt repeats the notes of the last
}

// attempt is a [node.InitialAdder]. Each has a new client, which has no metadata of the last.
func (a *adder) attempt(ctx context.Context, opts []kgo.Opt) (refused bool, err error) {
	client, err := kgo.NewClient(slices.Concat(admin.ClientOptions(a.version), opts, []kgo.Opt{kgo.RetryTimeout(timeout)})...)
	if err != nil {
		return true, err
	}
	defer client.Close()
	plan, err := a.Add(ctx, declare.NewCluster(client, timeout))
	a.note(plan.Notes)
	for _, s := range plan.Steps {
		if s.Done {
			a.logger.Info("added an initial resource", "resource", s.Resource, "details", strings.Join(s.Details, "; "))
		}
	}
	if errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) {
		return true, fmt.Errorf("%w; a broker adds them as its principal on the inter-broker listener, so add that to super.users", err)
	}
	return err != nil && !admin.IsUnavailable(err) && !declare.MayPass(err), err
}

func (a *adder) note(notes []string) {
	for _, note := range notes {
		if !slices.Contains(a.noted, note) {
			a.noted = append(a.noted, note)
			a.logger.Warn("initial resources", "note", note)
		}
	}
}
