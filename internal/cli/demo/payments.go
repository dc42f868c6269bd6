package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/admin/schemas"
)

// PaymentsTopic has the shop's payments in Avro, with their schema in the registry.
const PaymentsTopic = "shop.payments"

// paymentVersions are the versions of the schema. The second adds a field, so that there is a
// difference to look at.
var paymentVersions = []string{
	`{"type":"record","name":"Payment","namespace":"shop","fields":[` + paymentFields + `]}`,
	`{"type":"record","name":"Payment","namespace":"shop","fields":[` + paymentFields + `,{"name":"method","type":"string","default":"card"}]}`,
}

const paymentFields = `{"name":"order","type":"long"},{"name":"cents","type":"int"},{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}`

// registerPayments registers the schemas of the payments, and keeps the encoder of the latest.
func (d *Demo) registerPayments(ctx context.Context) error {
	client, err := d.client(ctx, shopUser, "demo", admin.ClientOptions(ottla.Version)...)
	if err != nil {
		return err
	}
	defer client.Close()
	registry := schemas.BuiltIn(client, time.Minute)
	var latest schemas.Version
	for _, text := range paymentVersions {
		// The registry's topic is being created, which takes longer on a busy machine.
		for range 5 {
			if latest, err = registry.Register(ctx, PaymentsTopic+"-value", schemas.Content{Text: text}, false); err == nil {
				break
			}
		}
		if err != nil {
			return err
		}
	}
	d.payments, err = registry.Encoder(ctx, latest, "")
	return err
}

// payment returns the record of a payment for an order.
func (d *Demo) payment(order int64, now time.Time) (*kgo.Record, error) {
	value, err := d.payments.Encode(fmt.Appendf(nil, `{"order":%d,"cents":%d,"at":%d,"method":%q}`, order, 500+rand.IntN(20_000), now.UnixMilli(), pick("card", "invoice", "transfer")))
	if err != nil {
		return nil, fmt.Errorf("encode a payment: %w", err)
	}
	return &kgo.Record{Topic: PaymentsTopic, Key: strconv.AppendInt(nil, order, 10), Value: value}, nil
}
