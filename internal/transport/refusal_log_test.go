package transport

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

func wantLines(t *testing.T, f *fixture, texts ...string) {
	t.Helper()
	synctest.Wait()
	lines := strings.Split(strings.TrimSpace(f.log.String()), "\n")
	for i, text := range texts {
		if len(lines) != len(texts) || !strings.Contains(lines[i], text) {
			t.Fatalf("want %d lines, and %s in line %d:\n%s", len(texts), text, i, f.log)
		}
	}
}

func TestOldVersionsAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, answerAll, nil)
		for _, req := range []kmsg.Request{&kmsg.MetadataRequest{Version: -1}, &kmsg.FetchRequest{Version: 3}, &kmsg.FetchRequest{Version: 3}} {
			send(t, f.dial(), request(req, 1))
			synctest.Wait()
		}
		wantLines(t, f, `clientId=tester reason=unserved_api error="Metadata version -1 is not supported`,
			`clientId=tester reason=unserved_api error="Fetch version 3 is not supported, only 4 to 18" remedy="upgrade the client`)
	})
}

func TestRefusalsAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, func(_ context.Context, r *Request) (Response, Pending) {
			switch r.Body.(type) {
			case *kmsg.CreateTopicsRequest:
				return &kmsg.CreateTopicsResponse{Topics: []kmsg.CreateTopicsResponseTopic{
					{ErrorCode: kerr.TopicAlreadyExists.Code}, {ErrorCode: kerr.PolicyViolation.Code, ErrorMessage: new("raise a key")},
				}}, nil
			case *kmsg.CreateDelegationTokenRequest:
				return protocol.ErrorAnswer(r.Body, kerr.PolicyViolation.Code), nil
			case *kmsg.ProduceRequest:
				r.ErrorCode = kerr.InvalidRecord.Code
				return &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Partitions: []kmsg.ProduceResponseTopicPartition{
					{ErrorCode: r.ErrorCode, ErrorMessage: new("a value of the record")},
				}}}}, nil
			}
			return protocol.ErrorAnswer(r.Body, kerr.RebalanceInProgress.Code), nil
		}, nil)
		c := f.dial()
		for _, req := range []kmsg.Request{&kmsg.HeartbeatRequest{}, &kmsg.CreateTopicsRequest{Version: 4}, &kmsg.CreateDelegationTokenRequest{Version: 1}, &kmsg.ProduceRequest{Version: 9, Acks: 1}} {
			send(t, c, request(req, 1))
			wantID(t, c, 1)
		}
		wantLines(t, f, `clientId=tester api=CreateTopics error=POLICY_VIOLATION message="raise a key" remedy=`,
			`clientId=tester api=CreateDelegationToken error=POLICY_VIOLATION message="" remedy="keep to the limit, topic policy or mirror`,
			`clientId=tester api=Produce error=INVALID_RECORD message="" remedy="correct the records`)
	})
}

func TestOvertakingBatchIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, func(_ context.Context, r *Request) (Response, Pending) {
			r.ErrorCode = kerr.OutOfOrderSequenceNumber.Code
			return r.Body.ResponseKind(), nil
		}, nil)
		c := f.dial()
		send(t, c, request(&kmsg.ProduceRequest{Version: 9, Acks: -1}, 1))
		wantID(t, c, 1)
		wantLines(t, f, `clientId=tester api=Produce error=OUT_OF_ORDER_SEQUENCE_NUMBER message="" remedy="the producer sends its batches again in order; restart`)
	})
}

// TestEarlyFetchIsLogged: the Fetch that keeps the most ends, whether it came first or last.
func TestEarlyFetchIsLogged(t *testing.T) {
	for _, keeps := range [][]int64{{5 << 20, 4 << 20}, {4 << 20, 5 << 20}} {
		synctest.Test(t, func(t *testing.T) {
			f := start(t, func(_ context.Context, r *Request) (Response, Pending) {
				return nil, &waiter{r.Body.ResponseKind(), time.Now().Add(time.Hour), keeps[r.Header.CorrelationID]}
			}, nil)
			for i := range keeps {
				send(t, f.dial(), fetchRequest(int32(i)))
				synctest.Wait()
			}
			wantLines(t, f, `clientId=tester remedy="waiting requests keep too much memory: raise queued.max.request.bytes`)
		})
	}
}

func TestClientIDsDoNotFloodTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h hints
		lines := 0
		for i := range 100 {
			lines += min(h.due("kind", hintClient{id: fmt.Sprint(i)}), 1)
		}
		time.Sleep(hintEvery)
		if times := h.due("kind", hintClient{}); lines != hintClients || times != 100-hintClients+1 {
			t.Errorf("%d lines, and the next one stands for %d refusals", lines, times)
		}
	})
}

func TestReferenceHasEachRefusal(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for reason := range closeRemedies {
		names = append(names, reason)
	}
	for notice := range noticeRemedies {
		names = append(names, string(notice))
	}
	for code := range codeRemedies {
		names = append(names, kerr.TypedErrorForCode(code).Message)
	}
	for _, name := range names {
		if !strings.Contains(string(page), "`"+name+"`") {
			t.Errorf("limits.md does not name %s", name)
		}
	}
}
