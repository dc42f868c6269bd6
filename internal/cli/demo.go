package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"ottla/internal/cli/demo"
	"ottla/internal/cli/localcluster"
)

// A DemoStarted is the cluster of `ottla demo`.
type DemoStarted struct {
	Bootstrap string   `json:"bootstrap_servers" doc:"what clients connect to: host:port,…"`
	Consoles  []string `json:"consoles" doc:"addresses of the nodes' consoles, that of node 1 first"`
	Registry  string   `json:"schema_registry" doc:"address of node 1's schema registry"`
	Millis    int64    `json:"ready_ms"`
}

func (a *app) demo() *cobra.Command {
	return a.leaf(leaf{
		use: "demo", short: "Run a demo cluster: three nodes, a simulated shop that produces, consumer groups and a queue.",
		example: "ottla demo", result: DemoStarted{},
		run: func(ctx context.Context, _ []string) error {
			clients, err := localcluster.FreePorts(9092, 2*demo.Nodes)
			if err != nil {
				return err
			}
			consoles, err := localcluster.FreePorts(9644, demo.Nodes)
			if err != nil {
				return err
			}
			registries, err := localcluster.FreePorts(8081, demo.Nodes)
			if err != nil {
				return err
			}
			return a.runDemo(ctx, demo.Ports{Clients: [demo.Nodes]int(clients), Controllers: [demo.Nodes]int(clients[demo.Nodes:]),
				Registries: [demo.Nodes]int(registries), Consoles: [demo.Nodes]int(consoles)})
		},
	})
}

// runDemo runs the demo until ctx ends.
func (a *app) runDemo(ctx context.Context, ports demo.Ports) error {
	defer tuneRuntime()()
	log := slog.New(slog.DiscardHandler) // it would hide the sentences
	if a.verbose {
		log = a.logger(a.Terminal)
	}
	began := time.Now()
	d, err := demo.Start(ctx, ports, log)
	if err != nil {
		return err
	}
	err = errors.Join(a.greetDemo(d, time.Since(began)), a.out.Flush())
	if err == nil {
		err = d.Run(ctx, a.In, func(sentence string) { a.note("%s  %s", time.Now().Format(time.TimeOnly), sentence) })
	}
	a.note("stopping")
	if err := errors.Join(err, d.Close()); err != nil {
		return err
	}
	a.note("stopped; the demo's data is deleted")
	return nil
}

func (a *app) greetDemo(d *demo.Demo, took time.Duration) error {
	r := DemoStarted{Registry: d.RegistryURL(1), Millis: took.Milliseconds()}
	for id := range demo.Nodes {
		if id > 0 {
			r.Bootstrap += ","
		}
		r.Bootstrap += d.Addr(id + 1)
		r.Consoles = append(r.Consoles, d.ConsoleURL(id+1))
	}
	return a.showOne(r, r.Bootstrap, func(io.Writer) {
		server := " -b " + d.Addr(1)
		fmt.Fprintf(a.out, `Three nodes run in this process. A simulated web shop produces its access log and the
changes of its MySQL table, and two consumer groups read them. Its payments are in Avro,
with their schema in the registry. Its mails are jobs in a queue, and some of them fail.
The cluster is real.

  console   %s   open it in a browser
  registry  %s   for serializers that use a schema registry
  catalog   %s/iceberg   for query engines, with the Iceberg table ottla.shop_payments

Try in a second terminal:

  ottla consume %s --offset end%s
  ottla consume %s -n 3%s
  ottla group describe %s%s
  ottla group describe %s%s
  ottla topic describe %s%s
  ottla policy list%s
  ottla cluster usage%s
  ottla cluster health -w%s

Type 2 and Enter to stop node 2, and once more to start it again. Ctrl-C ends the demo.

`, d.ConsoleURL(1), r.Registry, d.ConsoleURL(1), demo.OrdersTopic, server, demo.PaymentsTopic, server, demo.SlowGroup, server, demo.MailGroup, server,
			demo.LogTopic, server, server, server, server)
	})
}
