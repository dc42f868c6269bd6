package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/quote"
)

// completion asks the broker for names to complete. After a second, or on an error, the shell gets
// none.
func completion(names func(ctx context.Context, toComplete string) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, toComplete string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(cmd.Context(), time.Second)
		defer cancel()
		return names(ctx, toComplete), cobra.ShellCompDirectiveNoFileComp
	}
}

// complete returns the names that a broker gives and that begin with prefix.
func (a *app) complete(ctx context.Context, prefix string, ask func(*kgo.Client) ([]string, error)) []string {
	a.timeout = time.Second
	client, err := a.dial(ctx)
	if err != nil {
		return nil
	}
	defer client.Close()
	names, err := ask(client)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, prefix) || quote.Text(name) != name // the shell would print it as it is
	})
}

func (a *app) completeTopics(ctx context.Context, prefix string) []string {
	return a.complete(ctx, prefix, func(client *kgo.Client) ([]string, error) {
		topics, err := kadm.NewClient(client).ListTopics(ctx)
		return topics.Names(), err
	})
}

func (a *app) completeGroups(ctx context.Context, prefix string) []string {
	return a.complete(ctx, prefix, func(client *kgo.Client) ([]string, error) {
		groups, err := kadm.NewClient(client).ListGroups(ctx)
		return groups.Groups(), err
	})
}

func (a *app) completeTxns(ctx context.Context, prefix string) []string {
	return a.complete(ctx, prefix, func(client *kgo.Client) ([]string, error) {
		listed, err := kadm.NewClient(client).ListTransactions(ctx, nil, nil)
		return listed.TransactionalIDs(), err
	})
}

func (a *app) completeBrokers(ctx context.Context, prefix string) []string {
	return a.complete(ctx, prefix, func(client *kgo.Client) (ids []string, err error) {
		brokers, err := kadm.NewClient(client).ListBrokers(ctx)
		for _, id := range brokers.NodeIDs() {
			ids = append(ids, number(id))
		}
		return ids, err
	})
}

func (a *app) completeResource(context.Context, string) []string {
	return []string{"topic", "broker", "broker-loggers", "cluster", "group", "client-metrics"}
}
