//go:build slow

package system

import "slices"

// An operation is something that a client, an administrator or a fault does to the cluster.
type operation struct {
	verb  string
	class class
	// weight is how likely a seed switches the operation on, relative to the others.
	weight int
	// usage lists the arguments. The doc comment of run explains them.
	usage string
	// draw returns random arguments, or "" if the operation does not fit the cluster. It is nil
	// for an operation that only scripts use, since other steps have to be arranged around it.
	draw func(*draw) string
	// run performs the step in a goroutine of its own, and returns when it is over.
	run func(*run, step)
}

type class int8

const (
	// A client operation produces or consumes, and records what it was told in the history.
	clientOp class = iota
	// An admin operation retries until the cluster has accepted or refused it.
	adminOp
	// A fault lasts until its run function returns. Progress is demanded only between faults.
	faultOp
	// A damage operation is a fault that destroys data on a disk. See damageBudget.
	damageOp
	// A clock jump suspends the schedule: later steps keep their distance from its end.
	clockOp
	// A rest operation waits until all earlier steps have ended, and then suspends the schedule.
	restOp
	// A mirror operation is in no swarm: drawMirror gives it its place in the life of a mirror.
	mirrorOp
	// A table operation is in no swarm either: see drawTables.
	tableOp
)

// menu is everything that a plan can do. A new feature adds its operations here.
var menu = []operation{
	{"write", clientOp, 2, "topic for every acks sequence stale bytes inflight", drawWrite, write},
	{"write-legacy", clientOp, 1, "topic for every", drawWriteLegacy, writeLegacy},
	{"overtake", clientOp, 2, "topic for every", drawOvertake, overtake},
	{"keep-quiet", clientOp, 2, "topic for", drawConsume, keepQuiet},
	{"post", clientOp, 1, "topic node for every", drawPost, post},
	{"transact", clientOp, 2, "topic also for every open id old refresh offsets abandon force", drawTransact, transact},
	{"consume", clientOp, 1, "topic for", drawConsume, consume},
	{"process", clientOp, 2, "topic for", drawConsume, processRecords},
	{"resume", clientOp, 1, "topic for", drawConsume, resume},
	{"share", clientOp, 1, "topic for pin rewind remove whole", drawShare, share},
	{"failing-jobs", clientOp, 1, "topic for closed builtin grow", drawFailJobs, failJobs},
	{"commit", clientOp, 1, "topic for", drawConsume, commitOffsets},
	{"follow", clientOp, 1, "topic for every until", drawFollow, follow},
	{"hold-transaction", clientOp, 0, "topic for", nil, holdTransaction},
	{"cycle-members", clientOp, 0, "topic members", nil, cycleMembers},
	{"stand-by", clientOp, 2, "topic for every", drawStandBy, standBy},
	{"expect-groups-start", clientOp, 0, "topic for join", nil, expectGroupsStart},
	{"group", clientOp, 1, "topic also for protocol static", drawGroup, consumeInGroup},
	{"trim", clientOp, 2, "topic keep for", drawTrim, trim},
	{"await-cleanup", clientOp, 1, "topic", drawTopic, awaitCleanup},
	{"watch-store", clientOp, 1, "topic for", drawWatchStore, watchStore},
	{"probe", clientOp, 1, "node for ops", drawProbe, probeDisks},
	{"commit-in-transaction", clientOp, 0, "topic open", nil, commitInTransaction},
	{"other-registry", clientOp, 0, "does after", nil, runOtherRegistry},
	{"schema-data", clientOp, 0, "", nil, checkSchemaData},
	{"fill-schemas", clientOp, 0, "for", nil, fillSchemas},
	{"schema-commands", clientOp, 0, "other", nil, checkSchemaCommands},
	{"await-level", clientOp, 0, "", nil, awaitLevel},
	{"expect-purged", clientOp, 0, "", nil, expectPurged},
	{"expect-expiry", clientOp, 0, "topic for", nil, expectExpiry},
	{"pad-remote-metadata", clientOp, 0, "for every", nil, padRemoteMetadata},
	{"consume-session", clientOp, 0, "topic", nil, consumeInSession},
	{"read-slowly", clientOp, 0, "topic node for", nil, readSlowly},
	{"failover", clientOp, 1, "topic node", drawFailover, failover},
	{"stall", clientOp, 1, "node", drawStall, stall},
	{"stall-in-read", clientOp, 0, "", nil, stallInRead},
	{"expect-writes", clientOp, 0, "topic for within bytes", nil, expectWrites},
	{"await-release", clientOp, 0, "topic", nil, awaitRelease},
	{"expect-health", clientOp, 0, "kind names for", nil, expectHealth},
	{"expect-stall", clientOp, 0, "duty kind names for", nil, expectStall},
	{"await-missing-topic", clientOp, 0, "setting for", nil, awaitMissingTopic},
	{"idle", clientOp, 0, "for", nil, idle},
	{"sicken", clientOp, 1, "node is", drawSicken, sicken},
	{"trouble-cache", clientOp, 1, "node is", drawTroubleCache, troubleCache},
	{"blackout", clientOp, 3, "node older after", drawBlackout, blackout},
	{"last-disk", clientOp, 2, "node after", drawLastDisk, loseLastDisk},
	{"cut-leader", clientOp, 1, "older followers by", drawCutLeader, cutLeader},
	{"break-voter", clientOp, 4, "how", drawBreakVoter, breakVoter},
	{"corrupt-replicas", clientOp, 2, "how", drawCorruptReplicas, corruptReplicas},
	{"accept-loss", clientOp, 1, "replicas lost sealed away after stopped ops move", drawAcceptLoss, acceptLoss},
	{"runaway", clientOp, 0, "topic of for", nil, runAway},
	{"reinit", clientOp, 1, "after", drawReinit, reinit},
	{"register", clientOp, 1, "node for every http", drawSchemaClient, registerSchemas},
	{"read-schemas", clientOp, 1, "for every http", drawSchemaClient, readSchemas},
	{"alias", clientOp, 1, "for every http", drawSchemaClient, writeThroughAlias},
	{"delete-schemas", clientOp, 1, "for every http permanent version", drawSchemaClient, deleteSchemas},
	{"register-deleted", clientOp, 0, "node after", nil, registerDeleted},
	{"reimport", clientOp, 1, "after moved", drawReimport, reimport},

	{"configure", adminOp, 12, "topic", drawConfigure, configure},
	{"delete-records", adminOp, 10, "topic keep", drawDeleteRecords, deleteRecords},
	{"undelete", adminOp, 4, "topic trim after", drawUndelete, undelete},
	{"compact", adminOp, 4, "topic expect", drawCompact, compactNow},
	{"reassign", adminOp, 9, "topic replicas cancel", drawReassign, reassign},
	{"elect", adminOp, 2, "topic", drawTopic, electPreferred},
	{"elect-unclean", adminOp, 1, "topic remote-metadata", drawTopic, electUnclean},
	{"elect-best", adminOp, 0, "topic kafka", nil, electBest},
	{"disable-elr", adminOp, 2, "for damaged", drawDisableELR, disableELR},
	{"apache-joins", adminOp, 0, "topic node for", nil, joinApacheBroker},
	{"add-partition", adminOp, 1, "topic", drawTopic, addPartition},
	{"recreate", adminOp, 1, "topic", drawTopic, recreate},
	{"restore", adminOp, 0, "topic lost for all backup damage", nil, restore},
	{"restore-schemas", adminOp, 0, "times for", nil, restoreSchemas},
	{"move-dir", adminOp, 3, "topic node dir", drawMoveDir, moveDir},
	{"revote", adminOp, 1, "node", drawRevote, revote},
	{"quota", adminOp, 1, "rate undo", drawQuota, setQuota},
	{"policy", adminOp, 1, "partitions for", drawPolicy, enforcePolicy},
	{"sign-out", adminOp, 1, "sessions", drawSignOut, signOut},
	{"use", adminOp, 1, "topic for after", drawTopic, useTopic},
	{"inspect", adminOp, 1, "broker", drawInspect, inspectBroker},
	{"audit-trail", adminOp, 2, "broker", drawInspect, changeAudited},
	{"acl", adminOp, 1, "topic undo", drawACL, allowReading},
	{"members", adminOp, 0, "broker", nil, grantToGroups},
	{"revoke", adminOp, 0, "after", nil, revokeUser},
	{"configure-brokers", adminOp, 1, "", drawBrokerSetting, configureBrokers},
	{"create-default", adminOp, 0, "", nil, createByDefault},
	{"lower-default", adminOp, 0, "topic", nil, lowerDefault},
	{"user", adminOp, 1, "iterations undo", drawUser, setUser},
	{"reset-group", adminOp, 2, "topic how", drawResetGroup, resetGroup},
	{"abort", adminOp, 2, "most", drawAbort, abortTransactions},
	{"abort-hanging", adminOp, 1, "topic older for guest", drawAbortHanging, abortHanging},
	{"deny", adminOp, 0, "topic id for", nil, denyGuest},
	{"drain", adminOp, 2, "node for remove", drawDrain, drain},
	{"throttle", adminOp, 1, "topic replicas rate for", drawThrottle, throttle},
	{"balance", adminOp, 1, "", drawBalance, balance},
	{"copy", adminOp, 3, "topic for", drawConsume, copyTopic},
	{"backup", adminOp, 3, "for every", drawBackup, takeBackups},
	{"mirror-pause", adminOp, 6, "for", drawMirrorSpan, pauseMirror},
	{"mirror-skip", adminOp, 6, "for", drawMirrorSpan, skipDeleted},
	{"mirror-trim", adminOp, 4, "topic", drawTrimToCopy, trimToCopy},

	{"raise-epoch", mirrorOp, 1, "topic by", drawRaiseEpoch, raiseEpoch},
	{"mirror", mirrorOp, 1, "from replicas follow fetchers rate guest", drawCreateMirror, createMirror},
	{"mirror-promote", mirrorOp, 1, stopUsage + " older last trimmed missed", drawCrashes, promote},
	{"mirror-failover", mirrorOp, 1, stopUsage, drawCrashes, failOver},
	{"mirror-reverse", mirrorOp, 1, "from abandon " + crashUsage, drawCrashes, reverse},
	{"inherit-schemas", mirrorOp, 0, "from", nil, inheritSchemas},
	{"mirror-update", mirrorOp, 0, "topic", nil, updateMirror},
	{"mirror-prune", mirrorOp, 0, "", nil, pruneTopics},
	{"mirror-race", mirrorOp, 0, "after for", nil, raceMirror},
	{"mirror-gap", mirrorOp, 0, "topic slow for", nil, endSourceInGap},
	{"mirror-expect", mirrorOp, 0, "topic problem for", nil, expectProblem},
	{"mirror-commit-beside", mirrorOp, 0, "topic for", nil, commitBesideMirror},
	{"mirror-expect-groups", mirrorOp, 0, "topic", nil, expectGroups},

	{"table", tableOp, 1, "topic mode for every values retention history expect whole", drawTable, runTable},
	{"table-pause", tableOp, 1, "topic mode for", drawTablePause, pauseTable},
	{"table-rebuild", tableOp, 1, "topic", drawTopic, rebuildTable},
	{"catalog", tableOp, 1, "node is for", drawCatalogFault, breakCatalog},

	{"stop", faultOp, 5, "node for stagger", drawOutage, stop},
	{"misroute", faultOp, 0, "node to for", nil, misroute},
	{"roll", faultOp, 0, "delay within", nil, roll},
	{"kill", faultOp, 6, "node for stagger ops", drawCrash, kill},
	{"power", faultOp, 4, "node for stagger ops", drawCrash, cutPower},
	{"pause", faultOp, 5, "node for", drawNodeFault, pause},
	{"cut", faultOp, 11, "node from way for", drawCut, cut},
	{"cut-link", faultOp, 12, "node way for", drawCutLink, cutLink},
	{"latency", faultOp, 2, "node rtt for", drawLatency, addLatency},
	{"slow-disk", faultOp, 2, "node delay for", drawSlowDisk, slowDisk},
	{"stall-disk", faultOp, 2, "node for", drawNodeFault, stallDisk},
	{"stall-syncs", faultOp, 2, "node for", drawNodeFault, stallSyncs},
	{"hang", faultOp, 3, "node op file for", drawHang, hangOps},
	{"loss", faultOp, 1, "node for", drawNodeFault, losePackets},
	{"slow-reads", faultOp, 1, "node delay for", drawSlowDisk, slowReads},
	{"cold-reads", faultOp, 2, "node delay for", drawSlowDisk, coldReads},
	{"preempt", faultOp, 3, "node delay every for", drawPreempt, preemptRequests},
	{"full-disk", faultOp, 2, "node free for", drawFullDisk, fillDisk},
	{"fail-ops", faultOp, 9, "node error op file skip times then cache for", drawFailOps, failOps},
	{"log-repair", faultOp, 2, "node topic for", drawLogRepair, repairLogs},
	{"log-adopt", faultOp, 0, "node for", nil, adoptLogs},
	{"clear-cache", faultOp, 1, "node", drawClearCache, clearCache},
	{"fail-disk", faultOp, 1, "node for", drawNodeFault, failDisk},
	{"store", faultOp, 7, "node is for", drawStoreFault, breakStore},
	{"power-store", faultOp, 0, "", nil, cutPowerOfStore},
	{"other-cluster", faultOp, 0, "for", nil, runOtherCluster},
	{"lose-remote-metadata", faultOp, 0, "for", nil, loseRemoteMetadata},
	{"apache", faultOp, 0, "node for", nil, runApache},
	{"replace", faultOp, 0, "node back cut for", nil, replace},
	{"skew", faultOp, 1, "by for", drawSkew, skewProducers},
	{"jump", clockOp, 1, "by", drawJump, jumpClock},

	{"limit-clients", adminOp, 0, "rate", nil, limitClients},
	{"preset-offset", restOp, 0, "topics to", nil, presetOffset},
	{"preset-leader-epochs", restOp, 0, "topics count", nil, presetLeaderEpochs},
	{"preset-epoch", restOp, 0, "id to", nil, presetEpoch},
	{"expect-overflows", restOp, 0, "", nil, expectOverflows},
	{"review", restOp, 0, "replicas", nil, review},
	{"measure", restOp, 0, "", nil, measure},
	{"expect-level", restOp, 0, "", nil, expectLevel},

	{"corrupt", damageOp, 6, "node topic file " + damageUsage, drawCorrupt, corrupt},
	{"corrupt-live", damageOp, 4, "node topic for field upload consume beyond", drawCorruptLive, corruptLive},
	{"shorten", damageOp, 3, "node topic " + damageUsage, drawTopicDamage, shorten},
	{"lose-segments", damageOp, 3, "node topic first active files " + damageUsage, drawLoseSegments, loseSegments},
	{"lose-marker", damageOp, 0, "node topic after " + damageUsage, nil, loseMarker},
	{"unreadable-journal", damageOp, 1, "node " + damageUsage, drawDamage, breakJournal},
	{"lose-partition", damageOp, 1, "node topic " + damageUsage, drawTopicDamage, losePartition},
	{"corrupt-topic-id", damageOp, 0, "node topic " + damageUsage, nil, corruptTopicID},
	{"empty-disk", damageOp, 2, "node " + damageUsage, drawDamage, emptyDisk},
	{"roll-back", damageOp, 3, "node " + damageUsage, drawDamage, rollBack},
}

func operationOf(verb string) (operation, bool) {
	i := slices.IndexFunc(menu, func(op operation) bool { return op.verb == verb })
	if i < 0 {
		return operation{}, false
	}
	return menu[i], true
}
