package pages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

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

// TableDetail is the page of one table.
type TableDetail struct {
	tables.Table
	Answer Answer `json:"answer"`
}

// Table describes a table. Its columns need the permission to read its topic.
func (p *Pages) Table(ctx context.Context, name string) (TableDetail, error) {
	all, err := p.Tables(ctx)
	if err != nil || !slices.ContainsFunc(all.Tables, func(t tables.Table) bool { return t.Name == name }) {
		return TableDetail{}, cmp.Or[error](err, &NotFoundError{"table", name})
	}
	t, err := remember(ctx, &p.memory, "table "+name, func(ctx context.Context) (tables.Table, error) {
		return tables.New(p.client, patience).Describe(ctx, name)
	})
	visible := p.visibleTables([]tables.Table{t})
	if err != nil || len(visible) == 0 {
		return TableDetail{}, cmp.Or[error](err, &NotFoundError{"table", name})
	}
	return TableDetail{visible[0], aboutTable(&visible[0])}, nil
}

func aboutTable(t *tables.Table) Answer {
	switch {
	case t.TopicDeleted:
		return Answer{Text: "The table keeps the rows of a deleted topic."}
	case t.Cause == protocol.TableByUser:
		return Answer{Text: "A user has paused the table."}
	case t.State != tables.Running:
		return Answer{health.Warning, "The table cannot be written."}
	case t.Lag != 0:
		return Answer{Text: "The table is being written."}
	}
	return Answer{Text: "The table has all records of its topic."}
}

// visibleTables applies the rules of broker/tablehost/access.go to the visitor.
func (p *Pages) visibleTables(all []tables.Table) []tables.Table {
	visible := only(all, func(t tables.Table) bool {
		return p.seesTopic(t.Topic) && (!t.TopicDeleted || p.mayCluster(auth.Alter))
	})
	for i := range visible {
		t := &visible[i]
		if p.rights.May(auth.Read, auth.Topic, t.Topic) {
			continue
		}
		if t.Columns = nil; t.State == tables.Paused {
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
