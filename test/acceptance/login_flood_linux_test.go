//go:build slow

package acceptance

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	byPassword "github.com/twmb/franz-go/pkg/sasl/plain"
)

var loginsFlag = flag.Int("logins", 2000, "how many logins fail in TestLoginFlood, by each mechanism")

// TestLoginFlood: while a thousand strangers at a time try passwords, a producer goes on, and the
// broker's memory stays bounded. `make scale` does it with 100,000 passwords.
func TestLoginFlood(t *testing.T) {
	const strangers, most = 1000, raceFactor * 200 << 20
	var log logText
	b := serve(t, &log, t.TempDir(), "listeners=CLIENTS://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
		"listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "inter.broker.listener.name=CLIENTS",
		"sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", "listener.name.clients.plain.sasl.jaas.config="+plainLogin)
	producer := clientOf(t, b.address, kgo.SASL(byPassword.Auth{User: "alice", Pass: "a"}.AsMechanism()), kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation())
	produce := func() time.Duration {
		begun := time.Now()
		must(t, producer.ProduceSync(t.Context(), kgo.StringRecord("r")).FirstErr())
		return time.Since(begun)
	}
	produce()
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256"} {
		cpu, begun := b.cpu(t), time.Now()
		left := make(chan int, *loginsFlag)
		for i := range *loginsFlag {
			left <- i
		}
		close(left)
		var flood sync.WaitGroup
		for range strangers {
			flood.Go(func() {
				for i := range left {
					if err := failLogin(b.address, mechanism, i); err != nil {
						t.Errorf("%s: %v", mechanism, err)
						return
					}
				}
			})
		}
		over := make(chan struct{})
		go func() { flood.Wait(); close(over) }()
		var took []time.Duration
		for flooded := true; flooded; {
			took = append(took, produce())
			select {
			case <-over:
				flooded = false
			default:
			}
		}
		slices.Sort(took)
		all := time.Since(begun)
		t.Logf("%s: %.0f logins/s, each %s of the broker's CPU; %d records beside them, median %s, longest %s; %s", mechanism,
			float64(*loginsFlag)/all.Seconds(), (b.cpu(t)-cpu)/time.Duration(*loginsFlag), len(took), took[len(took)/2], took[len(took)-1], b.resources(t))
	}
	if peak := residentBytes(t, strconv.Itoa(b.cmd.Process.Pid), "VmHWM"); peak > most {
		t.Errorf("the broker took %d MiB, want at most %d", peak>>20, most>>20)
	}
}

// failLogin connects, logs in with a wrong password, and waits for the connection to end.
func failLogin(addr, mechanism string, i int) error {
	// Each address has its own ports, and there are not enough for many connections a second.
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+i%200))}}
	conn, err := dialer.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(answerWithin)); err != nil {
		return err
	}
	send := func(requests ...kmsg.Request) {
		var b []byte
		for _, r := range requests {
			b = append(b, kmsg.NewRequestFormatter().AppendRequest(nil, r, 1)...)
		}
		_, _ = conn.Write(b) // the answer says whether it has come
	}
	shake := kmsg.NewPtrSASLHandshakeRequest()
	shake.Version, shake.Mechanism = 1, mechanism
	login := kmsg.NewPtrSASLAuthenticateRequest()
	if login.SASLAuthBytes = []byte("\x00alice\x00b"); mechanism != "PLAIN" {
		login.SASLAuthBytes = []byte("n,,n=alice,r=1")
	}
	send(shake, login)
	if mechanism != "PLAIN" {
		answer := make([]byte, 1000)
		n := 0
		for !bytes.Contains(answer[:n], []byte(",i=4096")) {
			more, err := conn.Read(answer[n:])
			if err != nil {
				return err
			}
			n += more
		}
		_, nonce, _ := strings.Cut(string(answer[:n]), "r=")
		nonce, _, _ = strings.Cut(nonce, ",")
		login.SASLAuthBytes = fmt.Appendf(nil, "c=biws,r=%s,p=%s=", nonce, strings.Repeat("A", 43))
		send(login)
	}
	rest, err := io.ReadAll(conn)
	if err == nil && !bytes.Contains(rest, []byte("Authentication failed")) {
		err = fmt.Errorf("the broker says %q", rest)
	}
	return err
}

// cpu returns how long the broker has had a processor.
func (p *process) cpu(t *testing.T) time.Duration {
	t.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
	must(t, err)
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])) // from the third on
	user, err := strconv.Atoi(fields[11])
	must(t, err)
	system, err := strconv.Atoi(fields[12])
	must(t, err)
	return time.Duration(user+system) * time.Second / 100 // USER_HZ
}
