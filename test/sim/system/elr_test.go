//go:build slow

package system

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

func drawDisableELR(d *draw) string { return fmt.Sprint("for=", d.span()) }

// disableELR switches eligible leader replicas off "for" some time, by a safe downgrade. Without
// them ottla promises to survive no damage. So the step is skipped while a disk is damaged, unless
// a script says with "damaged" that the controller has to refuse.
func disableELR(r *run, s step) {
	if !r.budget.close() && !s.bool("damaged") {
		return
	}
	c := r.newClient()
	defer c.close()
	const upgrade, safeDowngrade = 1, 2
	set := func(level int16, kind int8) result {
		return c.admin(&kmsg.UpdateFeaturesRequest{TimeoutMillis: timeoutMillis,
			FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: protocol.FeatureELR, MaxVersionLevel: level, UpgradeType: kind}}})
	}
	if set(0, safeDowngrade).err == nil && r.sleep(s.duration("for")) {
		set(1, upgrade)
	}
}
