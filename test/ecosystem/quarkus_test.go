//go:build ecosystem && linux

package ecosystem

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/net/websocket"

	"ottla/test/testenv"
)

// A devUI is the connection by which the Kafka pages of Quarkus's Dev UI get all that they show.
type devUI struct{ *websocket.Conn }

func startDevUI(t *testing.T, as login) devUI {
	t.Helper()
	must(t, testenv.Debian(t.Context(), "default-jdk-headless"))
	bin, err := testenv.Conda(t.Context(), "maven=3.9.16") // Debian's is too old for Quarkus
	must(t, err)
	pom, err := os.ReadFile("testdata/quarkus/pom.xml")
	must(t, err)
	project := t.TempDir()
	resources := filepath.Join(project, "src", "main", "resources")
	must(t, errors.Join(os.MkdirAll(resources, 0o755), os.WriteFile(filepath.Join(project, "pom.xml"), pom, 0o644)))
	render(t, resources, "quarkus/application.properties", as)

	const quick = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
	port := freePort(t)
	maven := exec.Command(filepath.Join(bin, "mvn"), "-q", "-B", "quarkus:dev", "-Ddebug=false", "-Djvm.args="+quick,
		"-Dquarkus.http.port="+port, "-Dquarkus.analytics.disabled=true", "-DquarkusRegistryClient=false")
	maven.Dir, maven.Env = project, append(os.Environ(), "MAVEN_OPTS="+quick)
	p := start(t, maven)
	t.Cleanup(func() { p.signal(t, syscall.SIGTERM) }) // SIGKILL would leave Maven's child running
	var ui devUI
	p.await(t, func() (err error) {
		ui.Conn, err = websocket.Dial("ws://127.0.0.1:"+port+"/q/dev-ui/json-rpc-ws", "", "http://127.0.0.1:"+port)
		return err
	})
	t.Cleanup(func() { ui.Close() })
	return ui
}

// call calls a method by JSON-RPC. params is a JSON object, and result may be nil.
func (ui devUI) call(method, params string, result any) error {
	request := fmt.Sprintf(`{"jsonrpc": "2.0", "id": 1, "method": "quarkus-kafka-client_%s", "params": %s}`, method, params)
	var response struct {
		Result struct{ Object any }
		Error  json.RawMessage
	}
	response.Result.Object = result
	if err := errors.Join(ui.SetDeadline(time.Now().Add(timeout)), websocket.Message.Send(ui.Conn, request)); err != nil {
		return err
	}
	if err := websocket.JSON.Receive(ui.Conn, &response); err != nil {
		return err
	}
	if response.Error != nil {
		return fmt.Errorf("%s: %s", method, response.Error)
	}
	return nil
}

// change calls a method that creates or deletes a topic. The method then lists and describes the
// topics, and fails if it asks two brokers of which only one has applied the change yet.
func (ui devUI) change(t *testing.T, method, params string) {
	t.Helper()
	if err := ui.call(method, params, nil); err != nil && !strings.Contains(err.Error(), "UnknownTopicOrPartitionException") {
		t.Fatal(err)
	}
}

// overview returns the brokers, and the topic and group ui, as sorted lines.
func (ui devUI) overview() (lines []string, err error) {
	var info struct {
		ClusterInfo struct {
			Nodes []struct {
				Host string
				Port int
			}
		}
		Topics []struct {
			Name                  string
			PartitionsCount, Nmsg int
		}
		ConsumerGroups []struct {
			Name, State string
			Lag         int
			Members     []struct{ ClientID string }
		}
	}
	err = ui.call("getInfo", "{}", &info)
	for _, node := range info.ClusterInfo.Nodes {
		lines = append(lines, fmt.Sprintf("%s:%d", node.Host, node.Port))
	}
	for _, topic := range info.Topics {
		if topic.Name == "ui" {
			lines = append(lines, fmt.Sprintf("topic: %d partitions, %d records", topic.PartitionsCount, topic.Nmsg))
		}
	}
	for _, group := range info.ConsumerGroups {
		if group.Name == "ui" {
			lines = append(lines, fmt.Sprintf("group: %s, lag %d, members %v", group.State, group.Lag, group.Members))
		}
	}
	slices.Sort(lines)
	return lines, err
}

// testQuarkus: the web UI creates a topic, writes and browses records, and deletes the topic. It
// shows the brokers, a group with its lag, and ACLs.
func testQuarkus(t *testing.T, c *cluster) {
	ui := startDevUI(t, c.user(t, "ui", "--operation describe --cluster --topic * --group *", "--operation all --topic ui",
		"--operation read --group kafka-ui- --resource-pattern-type prefixed"))
	ui.change(t, "createTopic", `{"topicName": "ui", "partitions": 3, "replications": 3, "configs": {"retention.ms": "3600000"}}`)
	must(t, equal("replicas", len(c.topic(t, "ui").Partitions[2].Replicas), 3))
	values := numbered("record %d", 0, 10)
	c.produce(t, "ui", values[:9])

	member, err := kgo.NewClient(slices.Concat(c.options,
		[]kgo.Opt{kgo.ClientID("reader"), kgo.ConsumerGroup("ui"), kgo.ConsumeTopics("ui"), kgo.DisableAutoCommit()})...)
	must(t, err)
	defer member.Close()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	must(t, member.CommitRecords(ctx, member.PollRecords(ctx, 1).Records()...))

	must(t, ui.call("createMessage", `{"topicName": "ui", "partition": 1, "key": "k", "value": "record 9", "headers": {"from": "ui"}}`, nil))
	testenv.Eventually(t, timeout, c.holds(t, "ui", values))
	var page struct{ Messages []struct{ Value string } }
	must(t, ui.call("topicMessages", `{"topicName": "ui"}`, &page))
	var shown []string
	for _, message := range page.Messages {
		shown = append(shown, message.Value)
	}
	slices.Sort(shown)
	must(t, equal("the records shown", shown, values))

	overview, err := ui.overview()
	must(t, errors.Join(err, equal("the overview", overview, append(slices.Sorted(slices.Values(c.Brokers)),
		"group: STABLE, lag 9, members [{reader}]", "topic: 3 partitions, 10 records"))))

	type entry struct{ Operation, Principal, Perm, Pattern string }
	var acls struct{ Entries []entry }
	must(t, ui.call("getAclInfo", "{}", &acls))
	if !slices.ContainsFunc(acls.Entries, func(e entry) bool {
		return e.Principal == "User:ui" && e.Perm == "ALLOW" && e.Operation == "ALL" && strings.Contains(e.Pattern, "TOPIC, name=ui,")
	}) {
		t.Errorf("the ACLs lack that of the user ui for its topic: %v", acls.Entries)
	}

	member.Close()
	ui.change(t, "deleteTopic", `{"topicName": "ui"}`)
	testenv.Eventually(t, timeout, func() error {
		topics, err := c.admin.ListTopics(t.Context())
		return errors.Join(err, equal("the topic exists", topics.Has("ui"), false))
	})
}
