package state

import (
	"testing"

	"ottla/internal/storage/integrity"
)

func TestChooseRemedy(t *testing.T) {
	lost := func(kind integrity.Kind) integrity.Range {
		return integrity.Range{Span: integrity.Span{From: 10, To: 20}, Kind: kind, Status: integrity.Lost}
	}
	unreplayed := func(s *Situation) { s.Range.Unreplayed, s.FirstSegment = true, 20 }
	for name, c := range map[string]struct {
		change func(*Situation)
		want   Remedy
	}{
		"a new range":                         {func(*Situation) {}, FindCopy},
		"a copy exists":                       {func(s *Situation) { s.Copy = Exists }, RepairInPlace},
		"a replica is away":                   {func(s *Situation) { s.Copy = Inconclusive }, Wait},
		"a replica is away, and an operator":  {func(s *Situation) { s.Copy, s.Accepted = Inconclusive, true }, RecordLoss},
		"no copy exists":                      {func(s *Situation) { s.Copy = Absent }, RecordLoss},
		"no copy of an unreadable segment":    {func(s *Situation) { s.Copy, s.Range.Kind = Absent, integrity.Unreadable }, Wait},
		"the range is deleted":                {func(s *Situation) { s.LogStart = 20 }, RepairInPlace},
		"corrupt and lost":                    {func(s *Situation) { s.Range = lost(integrity.Corrupt) }, NoRemedy},
		"and accepted":                        {func(s *Situation) { s.Range, s.Accepted = lost(integrity.Corrupt), true }, RepairInPlace},
		"or deleted":                          {func(s *Situation) { s.Range, s.LogStart = lost(integrity.Corrupt), 20 }, RepairInPlace},
		"accepted, and gone with its segment": {func(s *Situation) { s.Range, s.Accepted, s.FirstSegment = lost(integrity.Corrupt), true, 20 }, NoRemedy},
		"accepted, and out of its segment":    {func(s *Situation) { s.Range, s.Accepted = lost(integrity.Missing), true }, NoRemedy},
		"compacted apart":                     {func(s *Situation) { s.Copy = Incompatible }, VerifyRest},
		"and another replica has the rest":    {func(s *Situation) { s.Copy, s.Rest = Incompatible, Exists }, Withdraw},
		"and none has shown the rest":         {func(s *Situation) { s.Copy, s.Rest = Incompatible, Inconclusive }, Wait},
		"and the cluster is mixed":            {func(s *Situation) { s.Copy, s.CanWithdraw = Incompatible, false }, Wait},
		"first segments in the store":         {func(s *Situation) { s.FirstSegment, s.Store = 20, Exists }, RelyOnStore},
		"first segments on a replica":         {func(s *Situation) { s.FirstSegment, s.Copy = 20, Exists }, VerifyRest},
		"uncommitted, and a rival lacks it":   {func(s *Situation) { s.HighWatermark, s.HasRival, s.RivalBlocked = 10, true, true }, Withdraw},
		"uncommitted, and a rival may have":   {func(s *Situation) { s.HighWatermark, s.HasRival = 10, true }, Wait},
		"a follower has started":              {func(s *Situation) { s.BeginsToFollow, s.JustOpened = true, true }, Wait},
		"and the cluster cannot withdraw":     {func(s *Situation) { s.BeginsToFollow, s.JustOpened, s.CanWithdraw = true, true, false }, CopyAgain},
		"its batches are back":                {func(s *Situation) { s.Range.Status = integrity.ReplayDue }, Replay},
		"unreplayed, and not on the disk":     {func(s *Situation) { unreplayed(s); s.CanFetchSnapshot = true }, FetchSnapshot},
		"and deleted":                         {func(s *Situation) { unreplayed(s); s.CanFetchSnapshot, s.LogStart = true, 20 }, RepairInPlace},
		"the repair does not wait for that":   {unreplayed, FindCopy},
		"nor look at it when it has ended":    {func(s *Situation) { unreplayed(s); s.Range.Status = integrity.SnapshotDue }, NoRemedy},
		"a follower has withdrawn":            {func(s *Situation) { s.BeginsToFollow, s.Range.Status = true, integrity.Withdrawing }, CopyAgain},
	} {
		s := Situation{Range: integrity.Range{Span: integrity.Span{From: 10, To: 20}}, HighWatermark: 30, CanWithdraw: true, Store: Absent}
		if c.change(&s); ChooseRemedy(s) != c.want {
			t.Errorf("%s: got %d, want %d", name, ChooseRemedy(s), c.want)
		}
	}
}

// TestRemediesAreSafe tries every situation against the two rules of ChooseRemedy.
func TestRemediesAreSafe(t *testing.T) {
	const situations = 1 << 11 * 3 * 6 * 5 * 5 * 5
	for i := range situations {
		digit := func(base int) int { defer func() { i /= base }(); return i % base }
		flag := func() bool { return digit(2) == 1 }
		s := Situation{
			Range:    integrity.Range{Span: integrity.Span{From: 10, To: 20}, Kind: integrity.Kind(digit(3)), Status: integrity.Status(digit(6)), Unreplayed: true},
			LogStart: 20 * int64(digit(2)), HighWatermark: 30 * int64(digit(2)), FirstSegment: 20 * int64(digit(2)),
			Accepted: flag(), Electable: flag(), BeginsToFollow: flag(), JustOpened: flag(), CanWithdraw: flag(), HasRival: flag(), RivalBlocked: flag(),
			CanFetchSnapshot: flag(),
			Store:            Evidence(digit(5)), Copy: Evidence(digit(5)), Rest: Evidence(digit(5)),
		}
		withdrawing, safe := s.Range.Status == integrity.Withdrawing, true
		switch ChooseRemedy(s) {
		case FindCopy: // else the caller would ask for ever
			safe = s.Copy == NotAsked
		case VerifyRest:
			safe = s.Rest == NotAsked
		case RepairInPlace:
			safe = s.Copy == Exists && s.Range.Status == integrity.Pending || s.Range.To <= s.LogStart || s.Accepted
		case RelyOnStore:
			safe = s.Store == Exists
		case Replay:
			safe = s.Range.Status == integrity.ReplayDue
		case FetchSnapshot:
			safe = s.CanFetchSnapshot && s.LogStart < s.FirstSegment
		case NoRemedy:
			safe = s.Range.Status != integrity.ReplayDue && s.Range.Status != integrity.Pending
		case Withdraw:
			safe = withdrawing || s.Rest == Exists || s.RivalBlocked && s.Range.To > s.HighWatermark
		case CopyAgain:
			safe = s.BeginsToFollow && !s.Electable && (withdrawing || !s.CanWithdraw)
		case RecordLoss:
			safe = s.Accepted || s.Copy == Absent
		}
		if !safe {
			t.Fatalf("the remedy is %d for %+v", ChooseRemedy(s), s)
		}
	}
}
