// Package docs has the pages that `ottla help` prints, and their order. It is here because Go
// embeds only files in or below a package's folder.
package docs

import "embed"

// Pages has the pages about tasks, as start/NAME.md and howto/NAME.md.
//
//go:embed start/*.md howto/*.md
var Pages embed.FS

// A Section is a group of pages for readers with the same goal.
type Section struct {
	Title string
	Pages []string // paths in [Pages], without .md
}

// Guides lists each of [Pages] once, in the order of the index and of `ottla help`. A page's file
// name is a help topic, so a released one must stay.
var Guides = []Section{
	{"Start", []string{"start/first-steps", "start/three-nodes", "start/go-test", "start/other-tests"}},
	{"Install", []string{
		"howto/service", "howto/container", "howto/compose", "howto/kubernetes",
		"howto/kubernetes-external", "howto/racks", "howto/zone-traffic", "howto/remote-storage",
		"howto/production",
	}},
	{"Secure", []string{
		"howto/security", "howto/secure-running", "howto/kubernetes-security", "howto/certificates",
		"howto/kubernetes-ca", "howto/teams", "howto/limit-clients", "howto/console",
	}},
	{"Operate: monitor and troubleshoot", []string{
		"howto/watch", "howto/kubernetes-monitoring", "howto/alerts", "howto/troubleshooting",
		"howto/slow-consumer", "howto/skip-record", "howto/transactions",
	}},
	{"Operate: change a cluster", []string{
		"howto/upgrade", "howto/kubernetes-upgrade", "howto/resize", "howto/decommission",
		"howto/kubernetes-scaling", "howto/kubernetes-autoscaling", "howto/kubernetes-volumes",
		"howto/controllers", "howto/one-to-three", "howto/reassign", "howto/replication-factor",
		"howto/declare", "howto/prune", "howto/switch-clusters", "howto/batch-jobs", "howto/erase",
	}},
	{"Operate: back up and recover", []string{
		"howto/disaster", "howto/disks", "howto/full-disk", "howto/corruption",
		"howto/truncated-records", "howto/replace-machine", "howto/repair-controller",
		"howto/recover-quorum", "howto/undelete", "howto/back-up", "howto/restore-cluster",
		"howto/second-site", "howto/failover", "howto/failback",
	}},
	{"Migrate", []string{
		"howto/take-over", "howto/migrate", "howto/migrate-combined", "howto/migrate-back",
		"howto/move-in", "howto/move-schemas", "howto/strimzi", "howto/kafka-dashboards",
		"howto/copy",
	}},
	{"Develop", []string{
		"howto/clients", "howto/schemas", "howto/evolve-schema", "howto/validate-records",
		"howto/schema-clients", "howto/queues", "howto/dead-letters", "howto/streams",
		"howto/ship-logs", "howto/flink", "howto/kafka-connect", "howto/pipelines", "howto/iceberg",
		"howto/tune", "howto/testcontainers",
	}},
}
