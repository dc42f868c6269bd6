package pages

import (
	"context"

	"ottla/internal/admin"
	"ottla/internal/auth"
)

// Brokers is the page of the brokers.
type Brokers struct {
	Answer  Answer         `json:"answer"`
	Brokers []admin.Broker `json:"brokers"`
}

// Brokers lists the brokers.
func (p *Pages) Brokers(ctx context.Context) (Brokers, error) {
	if err := p.requireCluster(auth.Describe); err != nil {
		return Brokers{}, err
	}
	return remember(ctx, &p.memory, "brokers", func(ctx context.Context) (Brokers, error) {
		rows, err := p.askPromptly().Brokers(ctx)
		return Brokers{Answer: aboutBrokers(rows), Brokers: rows}, err
	})
}

// Disks says who uses the brokers' disks.
type Disks struct {
	Disks []admin.Disk `json:"disks"`
}

// Disks asks all brokers.
func (p *Pages) Disks(ctx context.Context) (Disks, error) {
	if err := p.requireCluster(auth.Describe); err != nil {
		return Disks{}, err
	}
	return remember(ctx, &p.memory, "disks", func(ctx context.Context) (Disks, error) {
		disks, err := p.ask().Disks(ctx)
		return Disks{disks}, err
	})
}

// Balance says how evenly the brokers are loaded, and what was done about it.
type Balance struct {
	admin.BalanceStatus
	Moved []admin.Move `json:"moved" doc:"the last first"`
}

// Balance asks the active controller.
func (p *Pages) Balance(ctx context.Context) (Balance, error) {
	if err := p.requireCluster(auth.Describe); err != nil {
		return Balance{}, err
	}
	b, err := remember(ctx, &p.memory, "balance", func(ctx context.Context) (b Balance, err error) {
		if b.BalanceStatus, err = p.ask().Balance(ctx); err != nil {
			return b, err
		}
		b.Moved, err = p.ask().Moved(ctx)
		return b, err
	})
	if err != nil || SeesAll(p.rights) {
		return b, err
	}
	visible := func(m admin.Move) bool { return p.seesTopic(m.Topic) }
	b.Moving, b.Moved, b.WantedWhy = only(b.Moving, visible), only(b.Moved, visible), ""
	if b.State == "waiting" { // perhaps for a partition
		b.Why = withheld
	}
	return b, nil
}
