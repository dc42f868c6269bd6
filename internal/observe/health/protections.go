package health

import (
	"fmt"
	"strconv"
)

// Protections says whether the cluster uses what ottla adds to Kafka's protocol to protect
// acknowledged records. The zero value means that it does, or that it is not known yet.
type Protections struct {
	// NotFinalized: the cluster's ottla.version is below this release's, or it keeps no eligible
	// leader replicas.
	NotFinalized bool
	// Unsupported are the registered nodes that run Apache Kafka or an earlier release.
	Unsupported []int32
}

func (p Protections) problems() []Problem {
	const upgrade = "`ottla cluster upgrade` enables them."
	remedy := upgrade
	if n := len(p.Unsupported); n > 0 {
		var ids []string
		for _, id := range p.Unsupported {
			ids = append(ids, strconv.Itoa(int(id)))
		}
		remedy = fmt.Sprintf("Upgrade or remove the nodes that are registered with Apache Kafka or an earlier release of ottla: %s.", list(ids, n))
		if p.NotFinalized {
			remedy += " Then " + upgrade
		}
	} else if !p.NotFinalized {
		return nil
	}
	return []Problem{{Kind: ProtectionsOff, Severity: Warning, Path: brokersPage, What: "Some protections of acknowledged records are not enabled yet",
		Means: "After a crash of all replicas the last leader is elected whatever its log holds. " + remedy}}
}
