package cli

import (
	"context"

	"github.com/spf13/cobra"

	"ottla/internal/observe/alerts"
)

func (a *app) generate() *cobra.Command {
	return group("generate", "Generate Prometheus alerts, a Grafana dashboard, a systemd unit or the Helm chart.",
		a.generateAlerts(), a.generateDashboards(), a.generateSystemd(), a.generateHelm())
}

func (a *app) generateAlerts() *cobra.Command {
	return a.leaf(leaf{
		use: "alerts", short: "Print Prometheus alerting rules.",
		example: "ottla generate alerts > ottla-alerts.yml\nottla generate alerts -o json", result: []alerts.Alert{},
		run: func(context.Context, []string) error {
			rules := alerts.Alerts()
			name := func(alert alerts.Alert) string { return alert.Name }
			return printList(a, rules, name, func() { a.out.WriteString(alerts.Rules(rules)) })
		},
	})
}

func (a *app) generateDashboards() *cobra.Command {
	return a.leaf(leaf{
		use: "dashboards", short: "Print a Grafana dashboard for monitoring, as JSON to import.",
		example: "ottla generate dashboards > ottla.json", result: map[string]any{},
		run: func(context.Context, []string) error {
			if a.format == "table" || a.format == "wide" {
				a.format = "json" // Grafana takes nothing else
			}
			return a.showOne(alerts.Dashboard(), "ottla", nil)
		},
	})
}
