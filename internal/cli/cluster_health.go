package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/admin"
	"ottla/internal/base/sleep"
)

func (a *app) clusterHealth() *cobra.Command {
	var watch, exit bool
	return a.leaf(leaf{
		use: "health", short: "Check the cluster's health; exit 10 if there is a critical problem.",
		example: "ottla cluster health\nottla cluster health -w\nottla cluster health -e --timeout 60s   # wait until it is healthy", result: admin.ClusterHealth{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVarP(&watch, "watch", "w", false, "keep running, and print each change")
			f.BoolVarP(&exit, "exit-when-healthy", "e", false, "wait until the cluster is healthy, at most --timeout")
		},
		run: func(ctx context.Context, _ []string) error {
			deadline := time.Now().Add(a.timeout)
			client, err := a.dial(ctx)
			for exit && errors.As(err, new(*noBrokerError)) && time.Now().Before(deadline) { // it may be about to start
				if err := sleep.For(ctx, time.Second/4); err != nil {
					return err
				}
				client, err = a.dial(ctx)
			}
			if err != nil {
				return err
			}
			defer client.Close()
			last := ""
			for {
				h, err := a.ask(client).Health(ctx)
				if err != nil {
					return err
				}
				ends := !watch && !exit || exit && (h.Healthy || time.Now().After(deadline))
				if now := fmt.Sprint(h); now != last && (watch || ends) {
					last = now
					if err := errors.Join(a.showHealth(h), a.out.Flush()); err != nil {
						return err
					}
				}
				if ends {
					return unhealthy(h)
				}
				if err := sleep.For(ctx, time.Second); err != nil {
					return err
				}
			}
		},
	})
}

func (a *app) showHealth(h admin.ClusterHealth) error {
	name := map[bool]string{true: "healthy", false: "unhealthy"}[h.Healthy]
	return a.showOne(h, name, func(w io.Writer) {
		fmt.Fprintln(w, name)
		for _, p := range h.Problems {
			since := ""
			if lasts := time.Since(p.Since).Round(time.Second); lasts > 0 {
				since = ", for " + lasts.String()
			}
			fmt.Fprintf(w, "  %-8s  %s%s\n", p.Severity, p.What, since)
			fmt.Fprintf(w, "            %s\n", p.Means)
		}
	})
}

func unhealthy(h admin.ClusterHealth) error {
	if h.Healthy {
		return nil
	}
	return &conditionError{"the cluster is unhealthy (see: ottla partition list --troubled)"}
}
