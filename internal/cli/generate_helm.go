package cli

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"ottla/deploy/helm"
)

// A ChartFile is a file of the Helm chart.
type ChartFile struct {
	Name string `json:"name" doc:"path, relative to the chart's parent directory"`
	Text string `json:"text"`
}

func (a *app) generateHelm() *cobra.Command {
	return a.leaf(leaf{
		use: "helm", short: "Print the Helm chart for Kubernetes, as a .tgz package.",
		example: "ottla generate helm > ottla.tgz && helm install ottla ottla.tgz\nottla generate helm | tar xz   # to read or change it", result: []ChartFile{},
		run: func(context.Context, []string) error {
			if a.Terminal && (a.format == "table" || a.format == "wide") {
				return usagef("cannot write an archive to a terminal; use ottla generate helm > ottla.tgz, or ottla generate helm | tar xz")
			}
			var files []ChartFile
			for _, f := range helm.Files() {
				files = append(files, ChartFile{f.Name, string(f.Data)})
			}
			var writing error
			name := func(f ChartFile) string { return f.Name }
			err := printList(a, files, name, func() { writing = helm.Write(a.out) })
			return cmp.Or(err, writing)
		},
	})
}
