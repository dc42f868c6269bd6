package health

import (
	"fmt"
	"strconv"
)

// Protections says whether the cluster uses what ottla adds to Kafka's protocol to protect
// acknowledged records. The zero value means that it does, or that it is not known yet.
type Protections struct {
	// NotFinalized: the cluster's ottla.version is 0, or it keeps no eligible leader replicas.
	NotFinalized bool
	// Unsupported are the registered nodes that run Apache Kafka.
	Unsupported []int32
}

func (p Protections) problems() []Problem {
	const upgrade = "`ottla cluster upgrade` enables them."
	remedy := upgrade
	if len(p.Unsupported) > 0 {
		remedy = fmt.Sprintf("Replace or remove the nodes that are registered with Apache Kafka: %s.", listIDs(p.Unsupported))
		if p.NotFinalized {
			remedy += " Then " + upgrade
		}
	} else if !p.NotFinalized {
		return nil
	}
	return []Problem{{Kind: ProtectionsOff, Severity: Warning, Path: brokersPage, What: "Some protections of acknowledged records are not enabled yet",
		Means: "After a crash of all replicas the last leader is elected whatever its log holds. " + remedy}}
}

// TieringUnprotected is the text of the problem that [Facts].WithoutFencing causes. Like
// [NobodyLeads], it must not change.
const TieringUnprotected = "Fencing, the grace time and the single history of tiered storage do not hold yet"

// ofTiering returns the problem of brokers that lack the protections of tiered storage. It is part
// of every migration, so it is a warning of a kind that has no alert.
func (f *Facts) ofTiering() []Problem {
	if len(f.WithoutFencing) == 0 {
		return nil
	}
	return []Problem{{Kind: ProtectionsOff, Severity: Warning, Path: brokersPage, subject: "tiered storage", What: TieringUnprotected,
		Means: "A former leader can still change remote segments, `ottla tier undelete` cannot take back a deletion, " +
			"and an unclean election can give a stored offset a second record. " +
			"Replace or remove the brokers that are registered with Apache Kafka: " + listIDs(f.WithoutFencing) + "."}}
}

// listIDs is list for node ids.
func listIDs(ids []int32) string {
	var names []string
	for _, id := range ids {
		names = append(names, strconv.Itoa(int(id)))
	}
	return list(names, len(ids))
}
