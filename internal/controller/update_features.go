package controller

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// Values of UpdateFeaturesRequest.UpgradeType (KIP-584).
const (
	upgradeOnly     int8 = 1
	safeDowngrade   int8 = 2
	unsafeDowngrade int8 = 3
)

// updateFeatures changes the finalized levels of features, all of them or none. Source: Kafka's
// FeatureControlManager.
func (t *turn) updateFeatures(req *kmsg.UpdateFeaturesRequest) answer {
	resp := req.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	for i := range req.FeatureUpdates {
		u := &req.FeatureUpdates[i]
		err := t.checkFeatureUpdate(u, req.Version)
		if slices.ContainsFunc(req.FeatureUpdates[:i], func(o kmsg.UpdateFeaturesRequestFeatureUpdate) bool { return o.Feature == u.Feature }) {
			err = refuse(kerr.InvalidRequest, "Feature %s is named twice", u.Feature)
		}
		if code, text := codeOf(err); code != 0 {
			resp.ErrorCode, resp.ErrorMessage = code, new("The update failed for all features since the following feature had an error: "+*text)
			return reply(resp)
		}
	}
	for i := range req.FeatureUpdates {
		u := &req.FeatureUpdates[i]
		if req.Version < 2 { // later versions have no answers for single features
			rr := kmsg.NewUpdateFeaturesResponseResult()
			rr.Feature, rr.ErrorMessage = u.Feature, kmsg.StringPtr("NONE")
			resp.Results = append(resp.Results, rr)
		}
		if !req.ValidateOnly {
			t.setFeature(u)
		}
	}
	return reply(resp)
}

func (t *turn) setFeature(u *kmsg.UpdateFeaturesRequestFeatureUpdate) {
	if t.image().FeatureLevel(u.Feature) == u.MaxVersionLevel {
		return
	}
	if u.Feature == protocol.FeatureOttla {
		t.adoptMinISR() // a value that was chosen at the old level stays
		t.emit(metadata.OttlaVersionRecord(protocol.OttlaVersion(u.MaxVersionLevel)))
		t.dropObsoleteControllers()
		t.adoptMinISR()
		t.growTopics()
		return
	}
	turnsELRoff := u.Feature == protocol.FeatureELR && u.MaxVersionLevel == 0
	turnsELRon := u.Feature == protocol.FeatureELR && u.MaxVersionLevel > 0
	if turnsELRon { // the ELR depends on it: from now on it must be the same on all brokers
		t.pinMinISR()
	}
	t.emit(&records.FeatureLevelRecord{Name: u.Feature, FeatureLevel: u.MaxVersionLevel})
	if turnsELRoff {
		t.clearELR()
	}
}

// clearELR empties the ELR of all partitions. Where the ISR is empty, it takes the members of the
// ELR, or the last leader: without an ELR only the ISR says who may lead.
func (t *turn) clearELR() {
	var changes []*records.PartitionChangeRecord
	for topic := range t.image().Topics() {
		for id, p := range topic.Partitions() {
			if len(p.ISR) > 0 {
				continue
			}
			c := t.change(topic, id)
			if c.isr = p.ELR; len(c.isr) == 0 {
				c.isr = p.LastKnownELR
			}
			if r := c.record(); r != nil {
				changes = append(changes, r)
			}
		}
	}
	for _, r := range changes {
		t.emit(r)
	}
	t.emit(&records.ClearElrRecord{})
}

func (t *turn) checkFeatureUpdate(u *kmsg.UpdateFeaturesRequestFeatureUpdate, version int16) error {
	kind := u.UpgradeType
	if version == 0 {
		kind = upgradeOnly
		if u.AllowDowngrade {
			kind = safeDowngrade
		}
	}
	own := supported(u.Feature)
	now := t.image().FeatureLevel(u.Feature)
	bad := func(why string, args ...any) error {
		return refuse(kerr.InvalidUpdateVersion, "Invalid update version %d for feature %s. %s", u.MaxVersionLevel, u.Feature, fmt.Sprintf(why, args...))
	}
	switch {
	case kind < upgradeOnly || kind > unsafeDowngrade:
		return bad("The controller does not support the given upgrade type.")
	case u.MaxVersionLevel < 0:
		return bad("A feature version cannot be less than 0.")
	case own == nil:
		return bad("Local controller %d does not support this feature.", t.nodeID)
	case u.MaxVersionLevel < own.Min || u.MaxVersionLevel > own.Max:
		return bad("Local controller %d only supports versions %d-%d", t.nodeID, own.Min, own.Max)
	case u.MaxVersionLevel == now:
		return nil
	case u.MaxVersionLevel < now && kind == upgradeOnly:
		return bad("Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.")
	case u.MaxVersionLevel > now && kind != upgradeOnly:
		return bad("Can't downgrade to a newer version.")
	case u.Feature == protocol.FeatureKRaftVersion, // it never changes: ottla's controllers begin with the newest
		u.Feature == protocol.FeatureOttla && u.MaxVersionLevel < now:
		return bad("Can't downgrade the version of this feature.")
	case u.MaxVersionLevel < now && u.Feature == protocol.FeatureMetadataVersion:
		// Apache allows to lower a level that changed nothing in the records. Here no level may be
		// lowered.
		why := "Refusing to perform the requested downgrade because it might delete metadata information."
		if kind == unsafeDowngrade {
			why = "Unsafe metadata downgrade is not supported in this version."
		}
		return refuse(kerr.InvalidUpdateVersion, "Unsupported metadata.version downgrade from %d to %d. %s", now, u.MaxVersionLevel, why)
	case (u.Feature == protocol.FeatureELR || u.Feature == protocol.FeatureOttla) && u.MaxVersionLevel > 0 && t.version < protocol.ELRSince:
		return bad("It needs metadata.version %s or newer.", protocol.ELRSince)
	case u.Feature == protocol.FeatureOttla && protocol.OttlaVersion(u.MaxVersionLevel).IsRetired():
		return bad("Levels 1 and 2 are retired. Run `ottla cluster upgrade`.")
	case u.Feature == protocol.FeatureOttla:
		if below := t.nodesBelow(protocol.OttlaVersion(u.MaxVersionLevel)); len(below) > 0 {
			return bad("Nodes %v have not registered with a release that supports it: upgrade and start them, or remove them.", below)
		}
		return nil
	case u.Feature == protocol.FeatureELR && kind == safeDowngrade:
		if name, ok := t.awaitedRecovery(); ok {
			return bad("Partition %s waits for leader recovery. Without it the first replica that is back leads, even if it has lost records. "+
				"Start the missing brokers and wait for a leader, or use an unsafe downgrade.", name)
		}
	}
	return t.allSupport(u)
}

// awaitedRecovery names a partition whose leader can only be found by comparing logs. ok is false
// if there is none.
func (t *turn) awaitedRecovery() (name string, ok bool) {
	if !t.recoversLeaders() {
		return "", false
	}
	for topic := range t.image().Topics() {
		for id, p := range topic.Partitions() {
			if len(p.Replicas) > 1 && len(p.ISR) == 0 && len(p.ELR) == 0 && len(p.LastKnownELR) > 0 {
				return fmt.Sprintf("%s-%d", topic.Name, id), true
			}
		}
	}
	return "", false
}

func supported(feature string) *protocol.Feature {
	for _, f := range protocol.NodeFeatures() {
		if f.Name == feature {
			return &f
		}
	}
	return nil
}

// allSupport returns an error unless every registered node supports the new level.
func (t *turn) allSupport(u *kmsg.UpdateFeaturesRequestFeatureUpdate) error {
	check := func(kind string, id int32, ranges []metadata.FeatureRange) error {
		lo, hi := int16(0), int16(0)
		if i := slices.IndexFunc(ranges, func(f metadata.FeatureRange) bool { return f.Name == u.Feature }); i >= 0 {
			lo, hi = ranges[i].Min, ranges[i].Max
		}
		if u.MaxVersionLevel < lo || u.MaxVersionLevel > hi {
			return refuse(kerr.InvalidUpdateVersion, "Invalid update version %d for feature %s. %s %d only supports versions %d-%d",
				u.MaxVersionLevel, u.Feature, kind, id, lo, hi)
		}
		return nil
	}
	for b := range t.image().Brokers() {
		if err := check("Broker", b.ID, b.Features); err != nil {
			return err
		}
	}
	for c := range t.image().Controllers() {
		if err := check("Controller", c.ID, c.Features); err != nil {
			return err
		}
	}
	return nil
}
