//go:build slow

package system

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/base/uuid"
	"ottla/internal/observe/health"
	"ottla/internal/protocol/records"
	"ottla/internal/quorum"
)

// A result is how a request ended after its retries.
type result struct {
	err     error
	inDoubt bool // an attempt got no response, and may still take effect
}

// insist retries a change until the cluster accepts or refuses it.
func (c *client) insist(what string, attempt func() error) result {
	before := c.timeouts
	err := c.retry(what, attempt)
	return result{err, c.timeouts > before || err != nil && !isRefusal(err)}
}

// admin sends a request through any broker until the cluster accepts or refuses it. The errors in
// final count as refusals, though clients may retry them.
func (c *client) admin(req kmsg.Request, final ...error) result {
	name := kmsg.NameForKey(req.Key())
	res := c.insist(name, func() error {
		// A broker that does not respond would put the request in doubt, so it is tried first.
		timeouts := c.timeouts
		if _, err := callAny[kmsg.Response](c, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}); err != nil {
			c.timeouts = timeouts
			return err
		}
		_, err := callAny[kmsg.Response](c, req)
		if slices.ContainsFunc(final, func(f error) bool { return errors.Is(err, f) }) {
			return finalError{err}
		}
		return finalIfRefused(err)
	})
	c.logf("%s: error %v%s", name, res.err, when(res.inDoubt, ", and an attempt is in doubt"))
	return res
}

// adminCommand does what one command of the ottla binary does in a cluster.
func (r *run) adminCommand(do func(*admin.Cluster) error) error {
	client := r.commandClient(r.net.dialer(clientHost))
	defer client.Close()
	return do(admin.New(client, requestTimeout))
}

func drawReassign(d *draw) string {
	return when(d.brokers > 1, drawTopic(d)+" replicas="+d.replicas()+when(d.chance(20), fmt.Sprint(" cancel=", d.span()/10)))
}

// reassign moves partition 0 of a topic to other "replicas". With "cancel", it takes that back
// after some time.
func reassign(r *run, s step) {
	c := r.newClient()
	defer c.close()
	r.history.update(func() { r.history.reassignments = append(r.history.reassignments, s) })
	c.admin(reassignment(s.text("topic"), 0, s.ids("replicas")))
	if s.text("cancel") != "" && r.sleep(s.duration("cancel")) {
		c.admin(reassignment(s.text("topic"), 0, nil))
	}
}

func reassignment(topic string, index int32, replicas []int32) kmsg.Request {
	return &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: timeoutMillis, AllowReplicationFactorChange: true,
		Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
			Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: index, Replicas: replicas}}}}}
}

// The types of an election, with Kafka's codes.
const (
	preferredElection int8 = 0
	uncleanElection   int8 = 1
)

func election(kind int8, topic string, index int32) kmsg.Request {
	return &kmsg.ElectLeadersRequest{ElectionType: kind, TimeoutMillis: timeoutMillis,
		Topics: []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{index}}}}
}

// electPreferred has the first replica of partition 0 of a topic lead, if it is in sync.
func electPreferred(r *run, s step) {
	c := r.newClient()
	defer c.close()
	c.admin(election(preferredElection, s.text("topic"), 0), kerr.ElectionNotNeeded, kerr.PreferredLeaderNotAvailable)
}

// electUnclean has any replica of partition 0 of a topic lead, if it has no leader. The partition
// may then lose records, but has to recover, and serves no aborted ones. It keeps what is in the
// object store: see watchStore. With "remote-metadata", __remote_log_metadata has such an election
// first.
func electUnclean(r *run, s step) {
	withTopic(r, s, func(c *client, t *topic) {
		if s.bool("remote-metadata") {
			c.admin(election(uncleanElection, records.RemoteTopic, 0), kerr.ElectionNotNeeded, kerr.EligibleLeadersNotAvailable)
		}
		p := t.partition(0)
		before := get(r.history, func() bool { return p.unclean })
		r.history.update(func() { p.unclean = true })
		if res := c.admin(election(uncleanElection, t.name, 0), kerr.ElectionNotNeeded, kerr.EligibleLeadersNotAvailable); res.err != nil && !res.inDoubt {
			r.history.update(func() { p.unclean = before })
		} else {
			r.history.update(func() { r.history.uncleanElection = true })
			r.running.Go(func() { r.trimPastGaps(p) })
			r.running.Go(func() { r.electAgain(p) })
		}
		r.leaveForRest(func() {
			if v := get(r.history, func() *violation { return r.history.checkNoneAborted(p) }); v != nil {
				r.fail(v.kind, "%s", v.detail)
			}
		})
	})
}

// electBest runs `ottla partition elect --unclean` for a topic, or with "kafka" sends the
// request of Kafka's tools. The script sees to it that a running replica has all records, so none
// may be lost.
func electBest(r *run, s step) {
	if s.bool("kafka") {
		c := r.newClient()
		defer c.close()
		c.admin(election(uncleanElection, s.text("topic"), 0))
		return
	}
	_ = r.retry("elect the best log", func() error {
		return r.adminCommand(func(c *admin.Cluster) error {
			plan, err := admin.PlanUncleanElection(r.ctx, c, kadm.TopicsSet{s.text("topic"): {0: {}}})
			if r.logf("the best logs are %+v, error %v", plan.Leaders, err); err != nil {
				return err
			}
			result, err := admin.ElectUnclean(r.ctx, c, plan)
			return errors.Join(err, result.RestoreErr)
		})
	})
}

// electAgain repeats the unclean election of a partition that stays without a leader after damage
// to a disk, until the run ends. The elected replica may have been incomplete. If it crashes before
// it is complete and another has more, leader recovery leaves the choice to an administrator. No
// log need show that: the replica may have crashed before it learned of its election.
func (r *run) electAgain(p *partition) {
	for r.sleep(5 * time.Second) {
		if r.calmFor() < 2*recoveryWaits || !get(r.history, func() bool { return r.history.damaged }) {
			continue
		}
		c := r.newClient()
		if states, err := c.metadata(c.bootstrap); err == nil && states[p.partitionID].leader < 0 {
			c.admin(election(uncleanElection, p.topicName, p.index), kerr.ElectionNotNeeded, kerr.EligibleLeadersNotAvailable)
		}
		c.close()
	}
}

// checkNoneAborted finds aborted records that were read as committed in a partition that may have
// lost markers. Before KIP-890, nothing shows that a marker is lost. The history is locked.
func (h *history) checkNoneAborted(p *partition) *violation {
	for _, r := range p.readings {
		for _, s := range r.sightings {
			if !s.hidden && s.outcome() == aborted && !s.txn.old && !h.beyondBudget {
				return violationf("aborted-read", "node %d as leader of %v: %v is read as committed, but no commit was sent", r.leader, p, s.entry)
			}
		}
	}
	return nil
}

func drawMoveDir(d *draw) string {
	return when(d.disks > 1, fmt.Sprintf("%s node=%s:%s dir=%s", drawTopic(d), pick(d, "leader", "follower"), d.topicName(), pick(d, "/a", "/b")))
}

// moveDir asks a node once to move its replica of partition 0 of a topic to the log directory
// "dir".
func moveDir(r *run, s step) {
	c := r.newClient()
	defer c.close()
	_, err := call[kmsg.Response](c, r.target(s).id, &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
		Dir: s.text("dir"), Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: s.text("topic"), Partitions: []int32{0}}}}}})
	r.logf("AlterReplicaLogDirs: error %v", err)
}

func drawRevote(d *draw) string {
	return when(d.controllers > 1, "node="+pick(d, "controller", fmt.Sprint(d.firstVoter()+d.IntN(d.controllers))))
}

// revote removes a controller from the voters, and adds it again. The quorum is one short
// meanwhile, so this counts against the damage budget.
func revote(r *run, s step) {
	c, m := r.newClient(), r.target(s)
	defer c.close()
	release, ok := r.budget.take(m, harm{vote: true})
	defer release()
	if directory, err := m.directoryID(); ok && err == nil {
		c.removeVoter(m, directory)
		_ = r.retry(fmt.Sprint("add voter ", m.id), func() error { return c.restoreVote(m) })
	}
}

// removeVoter takes the vote from the controller with a directory id, as an administrator does.
func (c *client) removeVoter(m *machine, directory uuid.UUID) {
	c.removedVotes.Store(directory, true)
	c.admin(&kmsg.RemoveRaftVoterRequest{VoterID: m.id, VoterDirectoryID: directory})
}

// restoreVote returns nil if a controller votes with its current disk, and is ready. Otherwise it
// takes the next step towards that, and returns an error. With auto join it only undoes
// removeVoter: a new disk has to get its vote by itself.
func (c *client) restoreVote(m *machine) error {
	if !m.isVoter() {
		return nil
	}
	directory, err := m.directoryID()
	if err != nil {
		return err
	}
	q, err := c.describeQuorum()
	if err != nil {
		return err
	}
	var req kmsg.Request = &kmsg.AddRaftVoterRequest{VoterID: m.id, VoterDirectoryID: directory, TimeoutMillis: timeoutMillis}
	for _, v := range q.CurrentVoters {
		if v.ReplicaID == m.id && v.ReplicaDirectoryID == directory {
			if v.LogEndOffset < q.HighWatermark || v.LastFetchTimestamp < 0 {
				return fmt.Errorf("voter %d is at offset %d of %d", m.id, v.LogEndOffset, q.HighWatermark)
			}
			return health.Ready(slices.DeleteFunc(m.problems(), func(p health.Problem) bool { return p.Kind != health.ControllerGone }))
		}
		if v.ReplicaID == m.id {
			req = &kmsg.RemoveRaftVoterRequest{VoterID: m.id, VoterDirectoryID: v.ReplicaDirectoryID}
		}
	}
	if _, removed := c.removedVotes.Load(directory); removed || c.settings[autoJoinKey] != "true" {
		_, err = callAny[kmsg.Response](c, req)
	}
	return errors.Join(fmt.Errorf("node %d does not vote", m.id), err)
}

func (c *client) describeQuorum() (q kmsg.DescribeQuorumResponseTopicPartition, err error) {
	resp, err := callAny[*kmsg.DescribeQuorumResponse](c, &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{{
		Topic: quorum.Topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}})
	if err != nil {
		return q, err
	}
	return resp.Topics[0].Partitions[0], nil
}

// activeController returns the active controller, or the first voter if no broker can name it now.
func (r *run) activeController() *machine {
	c := r.newClient()
	defer c.close()
	if r.controllers > 1 {
		if q, err := c.describeQuorum(); err == nil && q.LeaderID > 0 {
			return r.machine(q.LeaderID)
		}
	}
	return r.voters()[0]
}

func drawUndo(d *draw) string { return when(d.chance(50), fmt.Sprint(" undo=", d.span())) }

// undo sends a request that gives a register its first value again, if the step has the argument
// "undo", and after that time.
func (c *client) undo(s step, r *register, req kmsg.Request) {
	if s.text("undo") == "" || !c.sleep(s.duration("undo")) {
		return
	}
	settle := c.history.assign(r, r.values[0].value)
	res := c.admin(req, kerr.ResourceNotFound)
	res.inDoubt = res.inDoubt || errors.Is(res.err, kerr.ResourceNotFound) // an earlier attempt may have removed it
	settle(res)
}

func drawQuota(d *draw) string { return fmt.Sprint("rate=", 1000+d.IntN(1000), drawUndo(d)) }

// limitClients gives every client id a produce quota of "rate" bytes a second. Brokers then keep
// the usage of each.
func limitClients(r *run, s step) {
	c := r.newClient()
	defer c.close()
	c.admin(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id"}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: float64(s.int("rate"))}},
	}}})
}

// setQuota gives a new client id a produce quota of "rate" bytes a second.
func setQuota(r *run, s step) {
	c := r.newClient()
	defer c.close()
	name := fmt.Sprint("client-", c.number)
	quota := r.history.newRegister("the quota of "+name, "", func(c *client) (string, error) {
		resp, err := callAny[*kmsg.DescribeClientQuotasResponse](c, &kmsg.DescribeClientQuotasRequest{
			Components: []kmsg.DescribeClientQuotasRequestComponent{{EntityType: "client-id", Match: &name}}})
		if err != nil || len(resp.Entries) == 0 {
			return "", err
		}
		return fmt.Sprint(resp.Entries[0].Values[0].Value), nil
	})
	quota.saved = savedQuota(name)
	request := func(remove bool) kmsg.Request {
		return &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: &name}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: float64(s.int("rate")), Remove: remove}},
		}}}
	}
	settle := r.history.assign(quota, s.text("rate"))
	settle(c.admin(request(false)))
	c.undo(s, quota, request(true))
}

func drawUser(d *draw) string { return fmt.Sprint("iterations=", 4096+d.IntN(1000), drawUndo(d)) }

// setUser creates a user with a SCRAM credential of so many "iterations".
func setUser(r *run, s step) {
	c := r.newClient()
	defer c.close()
	name := fmt.Sprint("user-", c.number)
	credential := r.history.newRegister("the credential of "+name, "", func(c *client) (string, error) {
		resp, err := callAny[*kmsg.DescribeUserSCRAMCredentialsResponse](c, &kmsg.DescribeUserSCRAMCredentialsRequest{
			Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: name}}})
		if errors.Is(err, kerr.ResourceNotFound) {
			return "", nil
		} else if err != nil {
			return "", err
		}
		return fmt.Sprint(resp.Results[0].CredentialInfos[0].Iterations), nil
	})
	credential.saved = savedIterations(name)
	const scramSHA256 = 1
	settle := r.history.assign(credential, s.text("iterations"))
	settle(c.admin(&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{
		Name: name, Mechanism: scramSHA256, Iterations: int32(s.int("iterations")), Salt: []byte("salt"), SaltedPassword: bytes.Repeat([]byte{1}, 32),
	}}}))
	c.undo(s, credential, &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: name, Mechanism: scramSHA256}}})
}

const authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"

func drawACL(d *draw) string {
	return when(slices.Contains(d.cluster, authorizer), drawTopic(d)+drawUndo(d))
}

// allowReading creates an ACL that lets a new user read a topic.
func allowReading(r *run, s step) {
	c := r.newClient()
	defer c.close()
	principal := fmt.Sprint("User:reader-", c.number)
	acls := r.history.newRegister("the number of ACLs of "+principal, "0", func(c *client) (string, error) {
		resp, err := callAny[*kmsg.DescribeACLsResponse](c, &kmsg.DescribeACLsRequest{Principal: &principal, ResourceType: kmsg.ACLResourceTypeAny,
			ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny})
		if errors.Is(err, kerr.SecurityDisabled) {
			return "0", nil
		} else if err != nil {
			return "", err
		}
		return fmt.Sprint(len(resp.Resources)), nil
	})
	acls.saved = savedACLCount(principal)
	settle := r.history.assign(acls, "1")
	settle(c.admin(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: s.text("topic"), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: principal, Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}}))
	c.undo(s, acls, &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{Principal: &principal, ResourceType: kmsg.ACLResourceTypeAny,
		ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}}})
}

func drawBrokerSetting(d *draw) string {
	return pick(d, "log.roll.ms=500", "log.index.interval.bytes=200", "log.cleaner.threads=2", "num.replica.fetchers=2", "log.segment.delete.delay.ms=0")
}

// configureBrokers changes cluster-wide settings that permit no deletion.
func configureBrokers(r *run, s step) {
	c := r.newClient()
	defer c.close()
	c.admin(alterConfigs(kmsg.ConfigResourceTypeBroker, "", s.settings()))
}
