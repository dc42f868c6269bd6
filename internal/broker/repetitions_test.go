package broker_test

import (
	"encoding/binary"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/test/testnode"
)

// TestRepeatedNames: a request that names something a hundred times is answered as if it
// named it once.
func TestRepeatedNames(t *testing.T) {
	c := testnode.Dial(t, testnode.Start(t, testnode.NewDisk(t), nil))
	c.CreateTopic("t", 3)
	none := strings.Repeat("x", 100) // what does not exist is answered with its name
	for _, test := range []struct {
		version int16
		named   func(times int) kmsg.Request
	}{
		{12, func(n int) kmsg.Request {
			return &kmsg.MetadataRequest{Topics: slices.Repeat([]kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("t")}}, n)}
		}},
		{4, func(n int) kmsg.Request {
			return &kmsg.DescribeConfigsRequest{Resources: slices.Repeat([]kmsg.DescribeConfigsRequestResource{{ResourceType: 2, ResourceName: "t"}}, n)}
		}},
		{1, func(n int) kmsg.Request {
			return &kmsg.ListConfigResourcesRequest{ResourceTypes: slices.Repeat([]int8{2}, n)}
		}},
		{5, func(n int) kmsg.Request { return &kmsg.DescribeGroupsRequest{Groups: slices.Repeat([]string{none}, n)} }},
		{1, func(n int) kmsg.Request {
			return &kmsg.ConsumerGroupDescribeRequest{Groups: slices.Repeat([]string{none}, n)}
		}},
		{0, func(n int) kmsg.Request {
			return &kmsg.StreamsGroupDescribeRequest{Groups: slices.Repeat([]string{none}, n)}
		}},
		{0, func(n int) kmsg.Request {
			return &kmsg.DescribeTransactionsRequest{TransactionalIDs: slices.Repeat([]string{none}, n)}
		}},
		{0, func(n int) kmsg.Request {
			return &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: slices.Repeat([]int32{0}, n)}}}
		}},
		{7, func(n int) kmsg.Request {
			return &kmsg.OffsetFetchRequest{Group: none, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: slices.Repeat([]int32{0}, n)}}}
		}},
		{9, func(n int) kmsg.Request {
			return &kmsg.OffsetFetchRequest{Groups: slices.Repeat([]kmsg.OffsetFetchRequestGroup{{Group: none}}, n)}
		}},
	} {
		size := func(times int) int {
			req := test.named(times)
			req.SetVersion(test.version)
			return len(c.Exchange(protocol.AppendRequest(nil, req, 1, nil)))
		}
		if one, hundred := size(1), size(100); hundred > 2*one {
			t.Errorf("%s: to name something a hundred times makes the answer %d bytes long, not %d", kmsg.NameForKey(test.named(1).Key()), hundred, one)
		}
	}
}

// TestLargeAnswer: a request of some megabytes names very much, and each name has an answer. That
// must not take more memory than there is for requests.
func TestLargeAnswer(t *testing.T) {
	const memory = 256 << 20
	b := testnode.Start(t, testnode.NewDisk(t), map[string]string{"ottla.memory.limit": strconv.Itoa(memory)})
	find := &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorType: 9} // of which there is none
	for i := range 1_000_000 {
		find.CoordinatorKeys = append(find.CoordinatorKeys, strconv.Itoa(i))
	}
	describe := &kmsg.DescribeConfigsRequest{Version: 4, IncludeDocumentation: true, IncludeSynonyms: true}
	for i := range 60_000 {
		group := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: strconv.Itoa(i)}
		describe.Resources = append(describe.Resources, group)
	}
	for _, req := range []kmsg.Request{find, describe} {
		c := testnode.Dial(t, b)
		if _, err := c.Conn.Write(protocol.AppendRequest(nil, req, 1, nil)); err != nil {
			continue // it was refused already
		}
		var size [4]byte
		if _, err := io.ReadFull(c.Conn, size[:]); err == nil {
			if n := binary.BigEndian.Uint32(size[:]); n > memory/4 {
				t.Errorf("the answer to %s has %d bytes", kmsg.NameForKey(req.Key()), n)
			}
		}
	}
}

// TestRepeatedNamesAtController: a controller, too, describes a resource once.
func TestRepeatedNamesAtController(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	testnode.Dial(t, b).CreateTopic("t", 1)
	resp := exchangeOnce(t, b.Listeners().Advertised(protocol.OnController)[0].HostPort(), &kmsg.DescribeConfigsRequest{Version: 4,
		Resources: slices.Repeat([]kmsg.DescribeConfigsRequestResource{{ResourceType: 2, ResourceName: "t"}}, 100)})
	if n := len(resp.(*kmsg.DescribeConfigsResponse).Resources); n != 1 {
		t.Errorf("the topic is described %d times", n)
	}
}
