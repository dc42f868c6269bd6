//go:build browser

package browser

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/admin/schemas"
)

// TestWriteFormOfAnAvroTopic: the form begins with a value that can be written, has no field for
// Protobuf, and shows its button on a laptop. On a phone the tabs take one row.
func TestWriteFormOfAnAvroTopic(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0", "ottla.schema.registry.listener": "127.0.0.1:0"})
	client := connect(t, b.Addr(), admin.ClientOptions(ottla.Version)...)
	_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "orders")
	check(t, err)
	_, err = schemas.BuiltIn(client, time.Minute).Register(t.Context(), "orders-value",
		schemas.Content{Text: `{"type":"record","name":"Order","fields":[{"name":"buyer","type":"string"}]}`}, false)
	check(t, err)

	ctx := browse(t, b.ConsoleURL()+"/topics/orders/records")
	do(t, ctx, chromedp.EmulateViewport(1280, 800), waitFor("Live."), tabTo("Write a record"), enter, waitForIn("#change", "Schemas"))
	expect(ctx, t, `[$('change').querySelector('[name=value]').value, $('change').querySelectorAll('[name=message]').length].join()`, `{"buyer":""},0`)
	expect(ctx, t, `String($('change').querySelector('.button').getBoundingClientRect().bottom < $('change').getBoundingClientRect().bottom)`, "true")
	picture(t, ctx, "write-avro")
	do(t, ctx, tabTo("Preview"), enter, waitFor("The value is encoded by version 1 of orders-value"), chromedp.EmulateViewport(360, 800))
	expect(ctx, t, `String(new Set([...document.querySelectorAll('header nav a')].map(a => a.offsetTop)).size)`, "1")
}
