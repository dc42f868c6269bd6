package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/sleep"
)

const (
	// LogTopic has the access log of the shop's web server, a line a record.
	LogTopic = "web.log"
	// OrdersTopic has the changes of the table orders, under the name that Debezium would give it:
	// prefix, database, table.
	OrdersTopic = "mysql.shop.orders"
)

const (
	shopPause   = 200 * time.Millisecond // between two writes, of which each brings
	shopLines   = 4                      // log lines and
	shopChanges = 1                      // change of the table
)

// A shop makes up visitors and orders.
type shop struct {
	orders []*order // that are still to be paid or sent; a change makes a new one
	lastID int64
	binlog int64 // position in the pretended database's log
}

// An order is a row of the table orders.
type order struct {
	ID       int64  `json:"id"`
	Customer string `json:"customer"`
	Total    string `json:"total"` // a decimal, as decimal.handling.mode=string has it
	Status   string `json:"status"`
}

// A change is Debezium's envelope of a changed row, as its JSON converter writes it without
// schemas. Source has the fields that readers mostly look at.
type change struct {
	Before *order `json:"before"`
	After  *order `json:"after"`
	Source source `json:"source"`
	Op     string `json:"op"` // c: created, u: updated, d: deleted
	TimeMs int64  `json:"ts_ms"`
}

type source struct {
	Connector string `json:"connector"`
	Name      string `json:"name"`
	TimeMs    int64  `json:"ts_ms"`
	Snapshot  string `json:"snapshot"`
	DB        string `json:"db"`
	Table     string `json:"table"`
	ServerID  int64  `json:"server_id"`
	File      string `json:"file"`
	Pos       int64  `json:"pos"`
	Row       int32  `json:"row"`
}

// runShop writes until ctx ends. Like a careful producer it waits until each write is acknowledged,
// so it stands still while the cluster cannot take records.
func (d *Demo) runShop(ctx context.Context) error {
	client, err := d.client(ctx, shopUser, "web-shop")
	if err != nil {
		return err
	}
	ctx, end := context.WithCancel(ctx)
	var closing sync.WaitGroup
	closing.Go(func() { // nothing else ends a write that nobody answers
		<-ctx.Done()
		client.Close()
	})
	defer closing.Wait()
	defer end()
	s := shop{lastID: 1000}
	for sleep.For(ctx, shopPause) == nil {
		var records []*kgo.Record
		for range shopLines {
			records = append(records, s.visit(time.Now()))
		}
		known := s.lastID
		for range shopChanges {
			records = append(records, s.change(time.Now())...)
		}
		if s.lastID > known {
			records = append(records, mail(s.lastID))
		}
		payment, err := d.payment(s.lastID, time.Now())
		if err != nil {
			return err
		}
		if err := client.ProduceSync(ctx, append(records, payment)...).FirstErr(); err != nil && ctx.Err() == nil {
			return fmt.Errorf("write the records of the shop: %w", err)
		}
	}
	return nil
}

// visit returns a line of the access log, in the form that web servers call common.
func (s *shop) visit(now time.Time) *kgo.Record {
	request := pick("GET /", "GET /search?q=lamp", "GET /product/"+strconv.Itoa(1+rand.IntN(500)), "POST /cart", "POST /checkout")
	status := 200
	if rand.IntN(50) == 0 {
		status = 500
	}
	visitor := fmt.Sprintf("192.0.2.%d", 1+rand.IntN(254)) // an address for examples
	return &kgo.Record{Topic: LogTopic, Key: []byte(visitor),
		Value: fmt.Appendf(nil, `%s - - [%s] "%s HTTP/1.1" %d %d`, visitor, now.Format("02/Jan/2006:15:04:05 -0700"), request, status, 200+rand.IntN(20_000))}
}

// change returns what Debezium would write of the next change: a record, and behind a deletion
// another one without a value.
func (s *shop) change(now time.Time) []*kgo.Record {
	before, after := s.turn()
	c := change{Before: before, After: after, Op: "u", TimeMs: now.UnixMilli()}
	row := after
	switch {
	case before == nil:
		c.Op = "c"
	case after == nil:
		c.Op, row = "d", before
	}
	s.binlog += 300
	c.Source = source{Connector: "mysql", Name: "mysql", TimeMs: c.TimeMs, Snapshot: "false", DB: "shop", Table: "orders", ServerID: 1, File: "binlog.000001", Pos: s.binlog}
	value, err := json.Marshal(c)
	if err != nil {
		panic(err) // there are only strings and numbers
	}
	key := fmt.Appendf(nil, `{"id":%d}`, row.ID)
	records := []*kgo.Record{{Topic: OrdersTopic, Key: key, Value: value}}
	if after == nil {
		records = append(records, &kgo.Record{Topic: OrdersTopic, Key: key})
	}
	return records
}

// turn has somebody order, pay or cancel, or the shop send an order. It returns the row before and
// after that, nil where there is none.
func (s *shop) turn() (before, after *order) {
	if len(s.orders) == 0 || rand.IntN(3) == 0 { // two more turns end an order, so they do not pile up
		s.lastID++
		after = &order{ID: s.lastID, Customer: pick("Ada", "Chen", "Fatima", "Jonas", "Noor", "Zoë"),
			Total: fmt.Sprintf("%d.%02d", 5+rand.IntN(200), rand.IntN(100)), Status: "new"}
		s.orders = append(s.orders, after)
		return nil, after
	}
	i := rand.IntN(len(s.orders))
	before = s.orders[i]
	next := *before
	if before.Status == "new" && rand.IntN(10) > 0 {
		next.Status = "paid"
		s.orders[i] = &next
		return before, &next
	}
	s.orders = slices.Delete(s.orders, i, i+1)
	if before.Status == "new" {
		return before, nil // cancelled
	}
	next.Status = "sent"
	return before, &next
}

func pick(among ...string) string { return among[rand.IntN(len(among))] }
