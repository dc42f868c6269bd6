package health

import (
	"fmt"
	"strconv"
)

// Protections says whether the cluster uses what ottla adds to Kafka's protocol to protect
// acknowledged records. The zero value means that it does, or that it is not known yet.
type Protections struct {
	// NotFinalized: the cluster's ottla.version lacks a protection, or it keeps no eligible leader
	// replicas.
	NotFinalized bool
	// Unsupported are the registered nodes that run Apache Kafka or an earlier release.
	Unsupported []int32
	// LeaderRecovery says that leader recovery is in force all the same.
	LeaderRecovery bool
}

func (p Protections) problems() []Problem {
	const upgrade = "`ottla cluster upgrade` enables them."
	remedy := upgrade
	if len(p.Unsupported) > 0 {
		remedy = fmt.Sprintf("Upgrade or remove the nodes that are registered with Apache Kafka or an earlier release of ottla: %s.", listIDs(p.Unsupported))
		if p.NotFinalized {
			remedy += " Then " + upgrade
		}
	} else if !p.NotFinalized {
		return nil
	}
	risk := "After a crash of all replicas the last leader is elected whatever its log holds. "
	if p.LeaderRecovery {
		risk = "After a crash of all replicas, a partition with min.insync.replicas=1 waits for the last one that was in sync. "
	}
	return []Problem{{Kind: ProtectionsOff, Severity: Warning, Path: brokersPage, What: "Some protections of acknowledged records are not enabled yet",
		Means: risk + remedy}}
}

// TieringUnprotected is the text of the problem that [Facts].WithoutFencing causes. Like
// [NobodyLeads], it must not change.
const TieringUnprotected = "Fencing, the grace time and the single history of tiered storage do not hold yet"

// ofTiering returns the problem of brokers that lack the protections of tiered storage. It is part
// of every upgrade and migration, so it is a warning of a kind that has no alert.
func (f *Facts) ofTiering() []Problem {
	if len(f.WithoutFencing) == 0 {
		return nil
	}
	return []Problem{{Kind: ProtectionsOff, Severity: Warning, Path: brokersPage, subject: "tiered storage", What: TieringUnprotected,
		Means: "A former leader can still change remote segments, `ottla tier undelete` cannot take back a deletion, " +
			"and an unclean election can give a stored offset a second record. " +
			"Upgrade or remove the brokers that are registered with Apache Kafka or an earlier release of ottla: " + listIDs(f.WithoutFencing) + "."}}
}

// listIDs is list for node ids.
func listIDs(ids []int32) string {
	var names []string
	for _, id := range ids {
		names = append(names, strconv.Itoa(int(id)))
	}
	return list(names, len(ids))
}
