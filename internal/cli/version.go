package cli

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"ottla"
)

// kafkaVersion is the release of Apache Kafka whose protocol and files are meant.
const kafkaVersion = "4.4"

// A VersionInfo says what this binary is.
type VersionInfo struct {
	Version  string `json:"version"`
	Revision string `json:"revision" doc:"the commit it was built from; unknown if not recorded"`
	Date     string `json:"revision_date,omitempty" doc:"of the commit"`
	Modified bool   `json:"modified" doc:"the source was not exactly that of the commit"`
	Kafka    string `json:"kafka" doc:"Apache Kafka release it is compatible with"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func (a *app) version() *cobra.Command {
	return a.leaf(leaf{
		use: "version", short: "Print the version.", example: "ottla version\nottla version -o json", result: VersionInfo{},
		run: func(context.Context, []string) error {
			v := versionInfo()
			return a.showOne(v, v.Version, func(w io.Writer) { fmt.Fprintln(w, v) })
		},
	})
}

func versionInfo() VersionInfo {
	v := VersionInfo{Version: ottla.Version, Revision: "unknown", Kafka: kafkaVersion, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	if from := ottla.BuiltFrom(); from.Revision != "" {
		v.Revision, v.Date, v.Modified = from.Revision, from.Date.Format(time.DateOnly), from.Modified
	}
	return v
}

// String is the line that both `ottla version` and `ottla --version` print.
func (v VersionInfo) String() string {
	source := "commit " + v.Revision
	if v.Date != "" {
		source += " of " + v.Date
	}
	if v.Modified {
		source += ", modified"
	}
	return fmt.Sprintf("ottla %s · %s · Kafka %s protocol · %s · %s", v.Version, v.Platform, v.Kafka, v.Go, source)
}

// addVersionFlag gives the root command the flag --version, unless the arguments name a subcommand
// with its own, whose value may stand before that name.
//
// Cobra's flag needs a template for our text, and text/template calls methods by name. The linker
// would then keep every exported method of every library.
func (a *app) addVersionFlag(root *cobra.Command) {
	if cmd, _, err := root.Find(a.Args); err != nil || cmd.Flags().Lookup("version") == nil {
		root.Flags().BoolVar(&a.printVersion, "version", false, "version for ottla")
	}
}
