package handshake

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A WrongAddressError says that an address which a cluster advertises leads to another node than
// the intended one. The connection has carried no request that changes anything.
type WrongAddressError struct {
	Address string
	Want    string // the id of the cluster that advertises Address
	Got     string // the id of the cluster at Address; empty if the node there does not reveal it
}

func (e *WrongAddressError) Error() string {
	found := "another node, perhaps of another cluster"
	if e.Got != "" {
		found = "cluster " + e.Got
	}
	return fmt.Sprintf("cluster %s advertises the address %s, which leads to %s; correct advertised.listeners", e.Want, e.Address, found)
}

// Temporary has franz-go retry the request. Another broker may be able to serve it, and an address
// may be wrong only until DNS or the metadata has caught up.
func (*WrongAddressError) Temporary() bool { return true }

// A Call sends a request on one connection, and returns the response.
type Call = func(context.Context, kmsg.Request) (kmsg.Response, error)

// clusterQueryVersion is the version of Metadata that asks for a cluster id. All releases of Apache
// Kafka since 1.0 have it.
const clusterQueryVersion = 4

// clusterQuery returns a request for the cluster id. It names no topic, so it needs no permission.
func clusterQuery(version int16) *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{Version: version, Topics: []kmsg.MetadataRequestTopic{}}
}

// compareCluster returns a [*WrongAddressError] unless the response to a [clusterQuery] has the id.
func compareCluster(resp kmsg.Response, address, clusterID string) error {
	got := ""
	if id := resp.(*kmsg.MetadataResponse).ClusterID; id != nil {
		got = *id
	}
	if got != clusterID {
		return &WrongAddressError{Address: address, Want: clusterID, Got: got}
	}
	return nil
}

// CheckBrokerCluster returns a [*WrongAddressError] if the broker at the other end of an
// authenticated connection belongs to another cluster, or the error of call.
func CheckBrokerCluster(ctx context.Context, call Call, address, clusterID string) error {
	resp, err := call(ctx, clusterQuery(clusterQueryVersion))
	if err != nil {
		return err
	}
	return compareCluster(resp, address, clusterID)
}

// CheckControllerCluster is [CheckBrokerCluster] for a controller. That has no Metadata API, and
// DescribeCluster needs a permission that a node may lack. So the request is a Fetch without
// partitions: a controller compares its cluster id before it rejects it as invalid.
func CheckControllerCluster(ctx context.Context, call Call, address, clusterID string) error {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ClusterID = 12, &clusterID // the first version with that field
	resp, err := call(ctx, req)
	if err == nil && resp.(*kmsg.FetchResponse).ErrorCode == kerr.InconsistentClusterID.Code {
		return &WrongAddressError{Address: address, Want: clusterID}
	}
	return err
}
