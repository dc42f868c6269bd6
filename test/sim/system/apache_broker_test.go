//go:build slow

package system

import (
	"errors"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/transport"
)

// apacheBrokerID is that of no machine.
const apacheBrokerID = 99

// joinApacheBroker registers a broker without ottla's feature, which never sends a heartbeat, and
// unregisters it after the time "for". That ends leader recovery meanwhile. Partition 0 of a topic
// must have no leader before, and one by then, as the broker "node" sees it.
func joinApacheBroker(r *run, s step) {
	c, p, witness := r.newClient(), r.topic(s.text("topic")).partition(0), r.target(s).id
	defer c.close()
	expectLeader := func(want bool) {
		if states, err := c.metadata(witness); err != nil || want != (states[p.partitionID].leader != metadata.NoLeader) {
			r.fail("stuck", "%v is %+v, error %v; that it has a leader should be %v", p, states[p.partitionID], err, want)
		}
	}
	expectLeader(false)
	if err := r.registerApacheBroker(); err != nil {
		r.fail("stuck", "register a broker of Apache Kafka: %v", err)
	}
	r.sleep(s.duration("for"))
	expectLeader(true)
	c.admin(&kmsg.UnregisterBrokerRequest{BrokerID: apacheBrokerID})
}

func (r *run) registerApacheBroker() error {
	req := &kmsg.BrokerRegistrationRequest{
		Version: 3, BrokerID: apacheBrokerID, ClusterID: r.settings[clusterIDKey], IncarnationID: uuid.Random(), PreviousBrokerEpoch: -1,
		Listeners: []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "apache", Port: 9092}}, LogDirs: [][16]byte{uuid.Random()},
	}
	for _, f := range protocol.Features() {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	conn, err := transport.Dial(r.ctx, r.activeController().host+":9093", transport.ClientOptions{Dial: r.net.dialer(clientHost)})
	if err != nil {
		return err
	}
	resp, err := conn.Call(r.ctx, req)
	if err == nil {
		err = firstError(reflect.ValueOf(resp).Elem())
	}
	return errors.Join(err, conn.Close())
}
