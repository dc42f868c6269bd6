package group

// A timerKind says what a timer waits for.
type timerKind int8

const (
	sessionTimer timerKind = iota // a sign of life of a member
	// rebalanceTimer waits for all members of a classic group to join. In a consumer group it
	// waits for a member to give partitions back.
	rebalanceTimer
	syncTimer   // SyncGroup of a classic member
	joinTimer   // JoinGroup of a classic member of a consumer group
	gatherTimer // more members of a streams group that was empty
	// These timers have no group.
	expiryTimer   // the next look for expired offsets
	scarcityTimer // the next look whether kept groups have to go
)

// A timer is named by its kind, its group, and the member if it is one member's.
type timer struct {
	kind          timerKind
	group, member string
}
