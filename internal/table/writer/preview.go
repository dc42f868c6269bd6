package writer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/schema/typed"
	"ottla/internal/table"
	"ottla/internal/table/change"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
	"ottla/internal/table/rows"
)

const (
	// previewTimeout and admitTimeout together stay within the default timeout of the command line.
	previewTimeout = 4 * time.Second
	previewRows    = 3
	// maxTextRunes bounds the text of a type or of a value.
	maxTextRunes = 200
)

// Preview writes the sample to a table in memory, so it shows exactly what a writer does.
func (e *engine) Preview(ctx context.Context, d *table.Definition) protocol.TablePreview {
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	p := &preview{target: newTarget(e.newJob(table.Assignment{Definition: d}, newStatus()))}
	if err := e.budget.inSlot(ctx, false, func() error { return p.run(ctx) }); err != nil {
		p.warn("The topic could not be sampled completely: %v.", err)
	}
	return p.TablePreview
}

// A preview is the making of a [protocol.TablePreview].
type preview struct {
	*target
	protocol.TablePreview
}

func (p *preview) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

func (p *preview) run(ctx context.Context) error {
	s, readErr := p.sampled(ctx)
	p.Records = len(s.Records)
	return errors.Join(readErr, p.pacer.compute(ctx, func() error {
		s.Survey(ctx, p.table.Definition, p.registry(), &p.TablePreview)
		records := s.Records
		if p.keyed() { // A change makes no sense without those before it.
			records = records[:s.Head]
		}
		c, err := p.write(ctx, records, len(s.Bounds))
		if err != nil {
			return err
		}
		return p.read(ctx, c)
	}))
}

// write returns what a first cycle would commit for the records.
func (p *preview) write(ctx context.Context, records []rows.Record, partitions int) (c format.Change, err error) {
	if p.metadata, err = format.New(p.definition(), time.Now()); err != nil {
		return c, err
	}
	p.dir = datafile.Dir{Location: p.metadata.Location, Store: objstore.NewDirectory(vfs.NewMem(), "/")}
	sink, err := newSink(ctx, p.target, nil, partitions)
	if err != nil {
		return c, err
	}
	for i := 0; err == nil && i < len(records) && !sink.full(); i++ {
		p.pacer.yield(ctx)
		err = sink.add(ctx, &records[i])
	}
	if err := p.warnOfStop(err); err != nil {
		return c, err
	}
	c, _, err = sink.finish(ctx)
	return c, p.warnOfStop(err)
}

// warnOfStop turns an error that would stop the table into a warning, and returns any other.
func (p *preview) warnOfStop(err error) error {
	switch {
	case errors.Is(err, change.ErrCommitFirst): // The first cycle ends at a migration.
	case errors.Is(err, rows.ErrUnavailable):
		p.warn("The table would be %v.", err)
	case errors.Is(err, change.ErrCannotApply) || asIncident(err) != nil:
		p.warn("The table would pause: %v.", err)
	default:
		return err
	}
	return nil
}

// read fills in the columns and the rows.
func (p *preview) read(ctx context.Context, c format.Change) error {
	p.Columns = columnsOf(c.Schema)
	var reason string
	for _, f := range c.Added {
		err := datafile.Scan(ctx, p.dir, f, c.Schema, func(row typed.Value) error {
			if len(p.Rows) < previewRows {
				p.Rows = append(p.Rows, textsOf(c.Schema, row))
			}
			if i := c.Schema.Index(rows.ErrorColumn); i >= 0 && reason == "" {
				reason = string(row.Items[i].Bytes)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	n := p.countRows(c.Schema, c.Added...)
	if n.undecoded > 0 {
		p.warn("%d of %d sampled records do not decode, and would keep their bytes in the column _raw. The first: %s.", n.undecoded, n.rows, reason)
	}
	if n.extra > 0 {
		p.warn("%d of %d sampled rows have values that are undeclared or of another type. These are JSON in the column _extra.", n.extra, n.rows)
	}
	return nil
}

func columnsOf(schema typed.Type) (all []protocol.TableColumn) {
	for _, f := range schema.Fields {
		all = append(all, protocol.TableColumn{Name: f.Name, Type: shorten(f.Type.String())})
	}
	return all
}

func textsOf(schema typed.Type, row typed.Value) (texts []string) {
	for i, f := range schema.Fields {
		v := row.Items[i]
		if text := string(v.Bytes); v.Valid && f.Type.Kind == typed.Binary && utf8.ValidString(text) && strconv.CanBackquote(text) {
			texts = append(texts, shorten(text)) // Keys and undecoded values are mostly text.
		} else {
			texts = append(texts, shorten(f.Type.Format(v)))
		}
	}
	return texts
}

func shorten(text string) string {
	if utf8.RuneCountInString(text) <= maxTextRunes {
		return text
	}
	return fmt.Sprintf("%.*s…", maxTextRunes-1, text)
}
