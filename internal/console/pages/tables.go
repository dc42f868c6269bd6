package pages

import (
	"context"
	"errors"
	"fmt"

	"ottla/internal/admin/tables"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// Tables is the page of the Iceberg tables.
type Tables struct {
	Answer Answer         `json:"answer"`
	Tables []tables.Table `json:"tables"`
}

// Tables lists the tables that the visitor may describe.
func (p *Pages) Tables(ctx context.Context) (Tables, error) {
	all, err := remember(ctx, &p.memory, "tables", tables.New(p.client, patience).List)
	if err != nil && !errors.Is(err, tables.ErrUnsupported) {
		return Tables{}, err
	}
	visible := p.visibleTables(all)
	return Tables{aboutTables(visible), visible}, nil
}

// visibleTables applies the rules of broker/tablehost/access.go to the visitor.
func (p *Pages) visibleTables(all []tables.Table) []tables.Table {
	visible := only(all, func(t tables.Table) bool {
		return p.seesTopic(t.Topic) && (!t.TopicDeleted || p.mayCluster(auth.Alter))
	})
	for i := range visible {
		if t := &visible[i]; t.State == tables.Paused && !p.rights.May(auth.Read, auth.Topic, t.Topic) {
			t.Message = "" // it may quote a record
		}
	}
	return visible
}

func aboutTables(all []tables.Table) Answer {
	var stuck []string
	for i := range all {
		if t := &all[i]; t.State != tables.Running && t.Cause != protocol.TableByUser && !t.TopicDeleted {
			stuck = append(stuck, t.Name)
		}
	}
	switch {
	case len(all) == 0:
		return Answer{Text: "There are no tables."}
	case len(stuck) > 0:
		return Answer{health.Warning, fmt.Sprintf("%s %s cannot be written.", humanize.Word(len(stuck), "Table", "Tables"), list(stuck))}
	}
	return Answer{Text: "No table is blocked."}
}
