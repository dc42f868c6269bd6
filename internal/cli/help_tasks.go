package cli

import (
	"slices"

	"github.com/spf13/cobra"
)

// tasks are the headings of `ottla --help`, in their order, each with its commands.
var tasks = []struct {
	title    string
	commands []string
}{
	{"Run a broker:", []string{"serve", "demo"}},
	{"Work with topics and records:", []string{"topic", "produce", "consume", "group", "txn", "schema", "table"}},
	{"Secure and share a cluster:", []string{"secure", "user", "acl", "quota", "policy", "audit"}},
	{"Configure it:", []string{"config", "export", "apply", "generate"}},
	{"Operate it:", []string{"cluster", "broker", "quorum", "partition", "balance", "beside"}},
	{"Copy and recover data:", []string{"mirror", "backup", "restore", "tier", "log"}},
	{"Measure and diagnose:", []string{"events", "bench", "debug"}},
	{"Set up this command:", []string{"profile", "completion", "version", "help"}},
}

// groupByTask puts the commands of the root under the headings of tasks.
func groupByTask(root *cobra.Command) {
	for _, task := range tasks {
		root.AddGroup(&cobra.Group{ID: task.title, Title: task.title})
		for _, cmd := range root.Commands() {
			if slices.Contains(task.commands, cmd.Name()) {
				cmd.GroupID = task.title
			}
		}
		if slices.Contains(task.commands, "help") { // cobra adds these two when it runs
			root.SetHelpCommandGroupID(task.title)
			root.SetCompletionCommandGroupID(task.title)
		}
	}
}
