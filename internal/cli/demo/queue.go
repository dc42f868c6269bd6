package demo

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
)

const (
	// MailTopic has a job for each confirmation that the shop wants to have mailed.
	MailTopic = "shop.mails"
	// MailGroup is the share group that does these jobs, and rejects those without a valid address.
	MailGroup = "mailers"

	deadMailTopic = "dlq." + MailGroup
	badMailEvery  = 10 // orders
)

// configureQueue gives the share group its dead-letter topic.
func configureQueue(ctx context.Context, cluster *admin.Cluster) error {
	_, _, err := cluster.Alter(ctx, admin.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: MailGroup}, map[string]string{
		"share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": deadMailTopic,
	}, nil, false)
	return err
}

// mail returns the job of confirming an order.
func mail(order int64) *kgo.Record {
	to := fmt.Sprintf("customer%d@example.com", order)
	if order%badMailEvery == 1 {
		to = strings.Replace(to, "@", ".", 1)
	}
	return &kgo.Record{Topic: MailTopic, Value: fmt.Appendf(nil, `{"order":%d,"to":%q}`, order, to)}
}

// runMailer is the member of MailGroup, until ctx ends.
func (d *Demo) runMailer(ctx context.Context) error {
	client, err := d.client(ctx, mailUser, MailGroup, kgo.ShareGroup(MailGroup), kgo.ConsumeTopics(MailTopic), kgo.FetchMaxWait(5*time.Second))
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(job *kgo.Record) {
			if strings.Contains(string(job.Value), "@") {
				job.Ack(kgo.AckAccept)
			} else {
				job.Ack(kgo.AckReject)
			}
		})
	}
	return nil
}
