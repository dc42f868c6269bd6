package admin

import (
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/handshake"
)

// describeNode asks a broker about its process. It returns nil and no error only if the broker
// says that it lacks the API, as those of Apache Kafka do.
func (c *Cluster) describeNode(ctx context.Context, id int32) (*protocol.DescribeNodeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	broker := c.client.Broker(int(id))
	answer, err := broker.RetriableRequest(ctx, new(protocol.DescribeNodeRequest))
	if err != nil {
		if LacksAPI(ctx, c.client, broker, protocol.DescribeNodeKey) {
			return nil, nil
		}
		return nil, Failed(fmt.Sprintf("describe broker %d", id), err, "", "")
	}
	resp := answer.(*protocol.DescribeNodeResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, Failed(fmt.Sprintf("describe broker %d", id), err, "", "")
	}
	return resp, nil
}

// LacksAPI reports whether a broker responds, and does not have the API for a client.
func LacksAPI(ctx context.Context, client *kgo.Client, broker *kgo.Broker, key int16) bool {
	resp, err := APIVersions(ctx, client, broker)
	return err == nil && !handshake.HasAPI(resp, key)
}

// APIVersions sends ApiVersions under a client's software name. to is that client, or one of its
// brokers.
func APIVersions(ctx context.Context, client *kgo.Client, to kmsg.Requestor) (*kmsg.ApiVersionsResponse, error) {
	software := client.OptValues(kgo.SoftwareNameAndVersion)
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = software[0].(string), software[1].(string)
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}

// addProcesses fills in the version, uptime and memory of the brokers that are up and report them.
func (c *Cluster) addProcesses(ctx context.Context, rows []Broker) {
	var asking sync.WaitGroup
	for i := range rows {
		if b := &rows[i]; b.State == "up" {
			asking.Go(func() {
				if resp, _ := c.describeNode(ctx, b.ID); resp != nil { // else they stay unknown
					b.Version, b.UptimeSeconds = resp.Release, resp.UptimeMs/1000
					if resp.MemoryLimitBytes > 0 {
						b.MemoryBytes, b.MemoryLimitBytes = resp.MemoryBytes, resp.MemoryLimitBytes
					}
				}
			})
		}
	}
	asking.Wait()
}

// BrokerIncarnation returns the id that a broker's process chose when it started. The id is zero if
// the broker runs Apache Kafka. A broker that does not respond is an error.
func (c *Cluster) BrokerIncarnation(ctx context.Context, id int32) (uuid.UUID, error) {
	resp, err := c.describeNode(ctx, id)
	if resp == nil {
		return uuid.UUID{}, err
	}
	return resp.Incarnation, nil
}

// ControllerIncarnation returns the incarnation with which a controller registered last. The id is
// zero if the controller has not registered, or if it or all brokers run Apache Kafka.
func (c *Cluster) ControllerIncarnation(ctx context.Context, id int32) (uuid.UUID, error) {
	brokers, err := c.admin.ListBrokers(ctx)
	if err != nil {
		return uuid.UUID{}, Failed("list brokers", err, "", "")
	}
	var unanswered error
	for _, broker := range brokers.NodeIDs() {
		resp, err := c.describeNode(ctx, broker)
		if err != nil {
			unanswered = err
		}
		if resp == nil {
			continue
		}
		for _, registered := range resp.Controllers {
			if registered.NodeID == id {
				return registered.Incarnation, nil
			}
		}
		return uuid.UUID{}, nil
	}
	return uuid.UUID{}, unanswered
}
