package cli_test

import (
	"testing"

	"ottla/internal/cli"
)

// startTeams returns a node as its super user and as the teams shop and shop-eu see it. They have
// the ACLs of docs/howto/teams.md.
func startTeams(t *testing.T, settings map[string]string) (admin, shop, eu securedNode) {
	t.Parallel()
	admin = startSecured(t, "file://"+t.TempDir(), "root", settings)
	for _, team := range []string{"shop", "shop-eu"} {
		admin.expect("secret\n", "user create "+team+" --password-stdin", cli.ExitDone)
		admin.expect("", "acl create --operation all --resource-pattern-type prefixed --allow-principal "+team+" --topic "+team+". --topic dlq."+team+". --group "+team+".", cli.ExitDone)
	}
	shop, eu = admin.as("shop", "secret"), admin.as("shop-eu", "secret")
	shop.expect("", "topic create shop.jobs", cli.ExitDone)
	eu.expect("", "topic create shop-eu.jobs", cli.ExitDone)
	return admin, shop, eu
}

const setDeadLetters = "config set group shop.workers errors.deadletterqueue.topic.name="

func TestDeadLettersStayWithinATeam(t *testing.T) {
	admin, shop, eu := startTeams(t, nil)
	eu.expect("", "topic create dlq.shop-eu.workers -c errors.deadletterqueue.group.enable=true", cli.ExitDone)
	shop.expect("", setDeadLetters+"dlq.shop-eu.workers", cli.ExitForbidden, "need the permission WRITE on the topic dlq.shop-eu.workers")
	shop.expect("", setDeadLetters+"shop.dlq", cli.ExitFailed, `INVALID_CONFIG.*does not begin with "dlq."`)
	shop.expect("", setDeadLetters+"dlq.shop.workers", cli.ExitDone)

	// A stored setting keeps working, and health names it.
	admin.expect("", setDeadLetters+"dlq.shop-eu.workers", cli.ExitDone)
	shop.expect("", setDeadLetters+"dlq.shop-eu.workers share.delivery.count.limit=3", cli.ExitDone)
	const warning = "shop.workers of User:shop writes to dlq.shop-eu.workers"
	admin.awaitText("cluster health", warning, true)
	admin.expect("", "acl create --allow-principal shop --allow-host 10.0.0.1 --operation write --topic dlq.shop-eu.workers", cli.ExitDone)
	admin.awaitText("cluster health", warning, false)
}

func TestAutomaticDeadLetterTopicNeedsCreate(t *testing.T) {
	admin, shop, _ := startTeams(t, map[string]string{"errors.deadletterqueue.auto.create.topics.enable": "true"})
	admin.expect("", "acl create --allow-principal shop --operation write --topic dlq.shared", cli.ExitDone)
	shop.expect("", setDeadLetters+"dlq.shared", cli.ExitForbidden, "permission CREATE")
	shop.expect("", setDeadLetters+"dlq.shop.workers", cli.ExitDone)
}

func TestDeadLettersAreVisible(t *testing.T) {
	admin, shop, _ := startTeams(t, nil)
	shop.expect("", setDeadLetters+"dlq.shop.all", cli.ExitDone)
	shop.expect("", "group seek shop.workers shop.jobs --queue --to-earliest --yes", cli.ExitDone)
	shop.expect("", "group describe shop.workers", cli.ExitDone, "^dead letters cannot be written: there is no topic dlq.shop.all")
	const warning = "Dead letters of group shop.workers cannot be written"
	admin.awaitText("cluster health", warning, true)
	shop.expect("", "topic create dlq.shop.all -c errors.deadletterqueue.group.enable=true", cli.ExitDone)
	admin.awaitText("cluster health", warning, false)

	const produce = "produce dlq.shop.all -H __dlq.errors.topic=shop.jobs -H __dlq.errors.group="
	shop.expect("a\nb\n", produce+"shop.workers", cli.ExitDone)
	shop.expect("c\n", produce+"shop.others", cli.ExitDone)
	shop.expect("", "group describe shop.workers", cli.ExitDone, `^2 dead letters in dlq.shop.all \(to replay: ottla group replay shop.workers\)$`)
	shop.expect("", "group replay shop.workers -n 1 --yes", cli.ExitDone)
	shop.expect("", "group describe shop.workers", cli.ExitDone, "^1 dead letter in ")
	shop.expect("", "group describe shop.workers.replay --max-lag 0", cli.ExitDone, "the progress of the replays of shop.workers")

	admin.expect("", "acl create --deny-principal shop --operation read --topic dlq.shop.all", cli.ExitDone)
	shop.expect("", "group describe shop.workers", cli.ExitDone, "^an unknown number of dead letters in dlq.shop.all$")
}

// TestRestoreOrdersDeadLetterTopics: a name is valid by the restored prefix, and one that cannot
// work stops no restore.
func TestRestoreOrdersDeadLetterTopics(t *testing.T) {
	admin, _, _ := startTeams(t, nil)
	file := t.TempDir() + "/backup.json"
	for _, line := range []string{
		"config set group old errors.deadletterqueue.topic.name=dlq.old", "config set cluster errors.deadletterqueue.topic.name.prefix=dead.",
		setDeadLetters + "dead.shop", "backup " + file,
	} {
		admin.expect("", line, cli.ExitDone)
	}
	restored := startSecured(t, "file://"+t.TempDir(), "root", nil)
	restored.expect("", "restore --yes --skip records,users "+file, cli.ExitDone, "group old has no dead-letter topic")
	restored.expect("", "config get group shop.workers", cli.ExitDone, "dead.shop")

	const declared = "cluster: {errors.deadletterqueue.topic.name.prefix: x.}\ngroups: {g: {errors.deadletterqueue.topic.name: x.g}}\nversion: 1\n"
	restored.expect(declared, "apply -f - --yes", cli.ExitDone)
	restored.expect("", "config get group g", cli.ExitDone, "x.g")
}

func TestNoTeamTakesAnothersTableName(t *testing.T) {
	admin, shop, eu := startTeams(t, nil)
	shop.expect("", "topic create shop.eu shop.eu.jobs", cli.ExitDone)
	shop.expect("", "table create shop.eu --name shop_eu_jobs", cli.ExitForbidden, "default table name of another topic", "--name shop_eu_jobs_2")
	shop.expect("", "table create shop.eu.jobs", cli.ExitForbidden)
	shop.expect("", "table create shop.eu --name shop_eu_orders", cli.ExitDone)
	eu.expect("", "topic create shop-eu.orders", cli.ExitDone)
	admin.awaitText("cluster health", "shop_eu_orders of User:shop is named like topic shop-eu.orders", true)
}

func TestTeamCopiesItsTopic(t *testing.T) {
	_, shop, _ := startTeams(t, nil)
	for _, copied := range []string{"a new topic", "continuing an earlier copy"} {
		shop.expect("job\n", "produce shop.jobs", cli.ExitDone)
		shop.expect("", "topic copy shop.jobs shop.copy", cli.ExitDone, "^copied 1 record .*"+copied)
	}
}

func TestTeamSeesItsRules(t *testing.T) {
	admin, shop, eu := startTeams(t, nil)
	eu.expect("", "topic alter shop-eu.jobs -c retention.ms=-1", cli.ExitDone)
	const violation = "^violated by shop-eu.jobs: retention.ms is unlimited, but the rule for all topics allows at most 30d$"
	admin.expect("", "policy set --prefix * retention.ms=..30d --dry-run", cli.ExitDone, violation)
	admin.expect("", "policy set --prefix * retention.ms=..30d", cli.ExitDone, violation)
	admin.expect("", "policy set --prefix shop. total.partitions=9", cli.ExitDone)
	admin.expect("", "policy set --prefix shop-eu. total.partitions=0", cli.ExitDone, `^violated by shop-eu.\*: total.partitions is 1`)
	admin.expect("", "quota set --user * producer_byte_rate=10MiB consumer_byte_rate=20MB/s", cli.ExitDone)
	admin.expect("", "quota set --user shop producer_byte_rate=30M", cli.ExitDone, "30MB means the same", "30 MB/s")
	admin.expect("", "quota set --user shop-eu producer_byte_rate=40MiB", cli.ExitDone)
	admin.expect("", "cluster check", cli.ExitCondition, `^warn +policies +topics violate a rule: shop-eu.jobs`, "^pass +quotas")

	eu.expect("", "policy list", cli.ExitDone, violation)
	shop.expect("", "policy list", cli.ExitDone, `\A.*\n\* +retention.ms +\.\.30d\nshop\. +total.partitions +\.\.9\n\z`)
	shop.expect("", "policy list --topic shop-eu.jobs", cli.ExitDone, `\A.*\n\* +retention.ms +\.\.30d\n\z`)
	shop.expect("", "topic alter shop.jobs -c retention.ms=31d", cli.ExitFailed, "would be 31d, but the rule for all topics allows at most 30d")
	shop.expect("", "quota list", cli.ExitDone, `\A.*\n\* .* consumer_byte_rate +20 MB/s\nshop .* producer_byte_rate +30 MB/s\n\z`)
	shop.expect("", "cluster usage -o name", cli.ExitDone, `\Ashop\nthis is the load of shop;.*\n\z`)
}
