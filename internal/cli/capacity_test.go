package cli_test

import (
	"strings"
	"testing"

	"ottla/internal/cli"
	"ottla/test/testenv"
)

// TestUseOfTopics: a team sees the use, the groups and the past load of its own topics only.
func TestUseOfTopics(t *testing.T) {
	testenv.Slow(t)
	admin, shop, eu := startTeams(t, nil)
	shop.expect("", "topic create shop.idle", cli.ExitDone)
	for name, team := range map[string]securedNode{"shop": shop, "shop-eu": eu} {
		team.expect(strings.Repeat("record\n", 1000), "produce "+name+".jobs -z none", cli.ExitDone)
	}
	shop.expect("", "consume shop.jobs -n 1", cli.ExitDone)
	shop.expect("", "group seek shop.readers shop.jobs --to-offset 400 --yes", cli.ExitDone)
	admin.expect("", "group seek auditors shop.jobs --to-earliest --yes", cli.ExitDone)

	own := shop.expect("", "topic describe shop.jobs", cli.ExitDone, `STATE +WRITTEN +READ$`, `^last write: [\d.]+ s ago  last read: [\d.]+ s ago$`, `^shop.readers +0 +600 `)
	admin.expect("", "topic describe shop.jobs", cli.ExitDone, `^auditors +0 +1,?000 `)
	shop.expect("", "topic describe shop.idle", cli.ExitDone, `^last write: none in .*  last read: none in `)
	own += shop.expect("", "topic list -o wide", cli.ExitDone, `^shop.jobs .* ago .* ago$`)
	own += shop.expect("", "cluster usage --last week", cli.ExitDone, `^totals of the last .* now$`, `^shop +1\d\.\d KiB +1\d\.\d KiB`, `^shop\. +2 +\d+ +- +- +1\d\.\d KiB +1\d\.\d KiB`)
	if strings.Contains(own, "auditors") || strings.Contains(own, "shop-eu") || strings.Contains(own, "(other)") {
		t.Errorf("the team sees others: %s", own)
	}
	admin.expect("", "cluster usage --last day", cli.ExitDone, `^shop-eu +1\d\.\d KiB +0 B`, `^shop-eu\. +1 .* 1\d\.\d KiB +0 B$`)
	admin.expect("", "cluster usage --last month", cli.ExitUsage, "choose hour, day or week")

	// No topic has been watched for a day, so none counts as unused.
	shop.expect("", "topic list --unused 1d -o name", cli.ExitDone, `\A1 topic is left out`)
	shop.expect("", "topic list --unused 1ms -o name", cli.ExitDone, `^shop.idle$`)
	shop.expect("", "topic list --unused 30", cli.ExitUsage, "with its unit")
	admin.expect("", "broker describe 1", cli.ExitDone, `FREE +FULL IN +STATE`)
}

func TestCostRespectsRetentionBytes(t *testing.T) {
	admin, _, _ := startTeams(t, nil)
	admin.expect("", "topic create clicks -p 1 -c retention.bytes=2000000 -c segment.bytes=1048576", cli.ExitDone)
	admin.expect(strings.Repeat("record\n", 10_000), "produce clicks -z none", cli.ExitDone)
	admin.expect("", "bench cost clicks", cli.ExitDone, `^clicks .* 7d +2\.41 MiB `, "retention.bytes limits each partition")
}
