package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

func (b *Broker) alterTable(ctx context.Context, req *protocol.AlterTableRequest) *protocol.AlterTableResponse {
	if b.forwarder.FollowsApache() {
		return &protocol.AlterTableResponse{ErrorCode: kerr.UnsupportedVersion.Code,
			ErrorMessage: "The active controller runs Apache Kafka, which has no tables. Move the controllers to ottla first."}
	}
	resp, err := b.Tables.Alter(ctx, req)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
	}
	return &resp
}

func (b *Broker) describeTables(ctx context.Context, req *protocol.DescribeTablesRequest) *protocol.DescribeTablesResponse {
	return b.Tables.Describe(ctx, req)
}

// ListOffsets handles a request of the session in ctx that has come by no connection.
func (b *Broker) ListOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	return b.listOffsets(ctx, req)
}
