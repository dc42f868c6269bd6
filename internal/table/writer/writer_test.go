package writer

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/table"
)

func TestOnlyCommittedRecordsBecomeRows(t *testing.T) {
	inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
		c.produce(0, "trimmed=x", "a=x")
		c.log.edit(0, func(p *fakePartition) {
			write := func(producer int64, key string) { // Transactions span fetches.
				o := record.BatchOptions{Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: producer}}
				p.write(o, record.Record{Key: []byte(key), Value: []byte(strings.Repeat("x", minFetchBytes*2/3))})
			}
			end := func(producer int64, commit bool) {
				p.append(record.AppendEndTxnBatch(nil, producer, 0, record.EndTxnMarker{Commit: commit}, 1))
			}
			write(1, "aborted")
			write(2, "b")
			write(1, "aborted")
			p.aborted[p.end] = table.AbortedTxn{ProducerID: 1, FirstOffset: 2}
			end(1, false)
			write(1, "c")
			end(2, true)
			p.end += 10 // compacted
			p.epoch++
			end(1, true)
			p.start = 1
		})
		c.start()
		c.expect("_offset:_key", "1:a", "3:b", "6:c")

		w := httptest.NewRecorder()
		handler := c.engines[0].Catalog(func(*http.Request) []*table.Definition { return []*table.Definition{c.definition("t")} })
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/namespaces/ottla/tables/t", nil))
		if !strings.Contains(w.Body.String(), c.metadata().Current().ManifestList) {
			t.Errorf("the catalog responds %d %s", w.Code, w.Body)
		}
	})
}

func TestSchemaEvolution(t *testing.T) {
	for _, mode := range []protocol.TableMode{protocol.TableAppend, protocol.TableLastValue} {
		inCluster(t, mode, 1, func(c *cluster) {
			c.start()
			c.produce(0, "k="+avroValue(1, 5))
			c.expect("a", "5")
			c.produce(0, "l="+avroValue(1, 6), "m="+avroValue(2, 7, 8), "n="+avroValue(1, 9))
			c.expect("a:b", "5:", "6:", "7:8", "9:")
			if c.produce(0, "o="+avroValue(3)); mode == protocol.TableAppend {
				c.expect("_raw", "", "", "", "", avroValue(3))
			} else {
				c.expectPause(protocol.TableBadRecord)
			}
		})
	}
}

// With the least memory, these batches need several parts and several commits.
func TestCycleEndsWithinBatch(t *testing.T) {
	inCluster(t, protocol.TableLastValue, 1, func(c *cluster) {
		var records, want []string
		for i := range 50 {
			records, want = append(records, fmt.Sprint(i, "=", strings.Repeat("x", 100_000))), append(want, fmt.Sprint(i))
		}
		c.produce(0, append(records, "0=")...)
		c.memory = 0
		c.start()
		c.expect("_key", want[1:]...)
		if progress := c.metadata().Progress().Current; !strings.Contains(progress, `"commit":3`) {
			t.Errorf("5 MB did not take three commits of 2 MB: %s", progress)
		}
	})
	inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
		var records []record.Record
		var want []string
		for day := range int64(maxCycleFiles + 5) {
			records, want = append(records, record.Record{Timestamp: day*86_400_000 - 1}), append(want, fmt.Sprint(day))
		}
		c.log.edit(0, func(p *fakePartition) { p.write(record.BatchOptions{}, records...) })
		c.start()
		c.expect("_offset", want...)
		if n := len(c.metadata().Snapshots); n != 2 || c.status().Files != int64(len(want)) {
			t.Errorf("%d snapshots, status %+v", n, c.status())
		}
	})
}

func TestHundredTablesShareTheSlots(t *testing.T) {
	t.Parallel()
	inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
		for i := range 99 {
			c.define(fmt.Sprint("t", i), protocol.TableAppend)
		}
		inFlight := make(semaphore, usualSlots)
		c.inject(func(_ string, do func() error) error {
			select {
			case inFlight <- struct{}{}:
				defer inFlight.release()
			default:
				t.Error("more tables are at work than there are slots")
			}
			time.Sleep(latency)
			return do()
		})
		c.start()
		time.Sleep(time.Millisecond) // Each table has just missed the record.
		c.produce(0, "a")
		c.expect("_raw", "a")
		for i := range 99 {
			if s, _ := c.engines[0].Status(fmt.Sprint("t", i)); s.Rows != 1 {
				t.Errorf("table %d: %+v", i, s)
			}
		}
		c.inject(func(op string, do func() error) error { t.Errorf("an idle table sends %s", op); return do() })
		time.Sleep(5 * time.Minute)
	})
}

func TestThousandPartitionsShareOneFile(t *testing.T) {
	inCluster(t, protocol.TableAppend, 1000, func(c *cluster) {
		var want []string
		for p := range 1000 {
			c.produce(p, "a")
			want = append(want, fmt.Sprint(p))
		}
		c.start()
		if c.expect("_kafka_partition", want...); c.status().Files != 1 {
			t.Errorf("status %+v", c.status())
		}
	})
}

func TestPacerKeepsToItsShare(t *testing.T) {
	for cores, want := range map[float64]time.Duration{1: 16 * time.Second, 2: 8 * time.Second, 8: 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			b, began := newBudget(256<<20, cores), time.Now()
			var working sync.WaitGroup
			for range 4 {
				p := &pacer{budget: b}
				working.Go(func() {
					_ = p.compute(t.Context(), func() error {
						p.wait(t.Context(), func() { time.Sleep(time.Hour) })
						for range 1000 {
							time.Sleep(time.Millisecond) // stands for work
							p.yield(t.Context())
						}
						return nil
					})
				})
			}
			working.Wait()
			if took := time.Since(began) - time.Hour; took < want || took > want*11/10 {
				t.Errorf("on %v cores, 4 s of work took %v, want %v", cores, took, want)
			}
		})
	}
}

func TestUpkeep(t *testing.T) {
	t.Parallel()
	for _, mode := range []protocol.TableMode{protocol.TableAppend, protocol.TableLastValue} {
		for _, on := range []bool{true, false} {
			inCluster(t, mode, 1, func(c *cluster) {
				c.alter(func(t *table.Definition) { t.Spec.Upkeep = on })
				c.start()
				c.wait()
				orphan, foreign := c.dir().NewLocation("data/", ".parquet"), c.dir().Location+"/data/other.parquet"
				must(0, c.dir().Put(t.Context(), orphan, []byte("x")))
				must(0, c.dir().Put(t.Context(), foreign, []byte("x")))
				var want []string
				for i := range 18 {
					c.produce(0, fmt.Sprint(i, "=x"))
					want = append(want, fmt.Sprint(i))
					c.wait()
				}
				time.Sleep(4 * time.Hour)
				c.expect("_key", want...)
				stored := map[string]bool{}
				for o, err := range c.List(t.Context(), "t/data/") {
					stored[c.dir().LocationOf(must(o, err).Name)] = true
				}
				files, snapshots := c.status().Files, len(c.metadata().Snapshots)
				tidy := files < 8 && snapshots == 1 && len(stored) <= int(files)+2 && !stored[orphan]
				untouched := files == 18 && snapshots == 19 && len(stored) == 20
				if tidy != on || untouched == on || !stored[foreign] {
					t.Errorf("%s, upkeep %v: %d files, %d snapshots, %d files stored", mode, on, files, snapshots, len(stored))
				}
			})
		}
	}
}

func TestWithoutRegistry(t *testing.T) {
	for _, mode := range []protocol.TableMode{protocol.TableAppend, protocol.TableLastValue} {
		inCluster(t, mode, 1, func(c *cluster) {
			value := avroValue(1, 5)
			for i, want := range [][]string{{value}, {value, ""}, {value, ""}} {
				c.noRegistry = i != 1
				stop := c.start()
				c.produce(0, fmt.Sprint(i, "=", value))
				c.wait()
				s, _ := c.engines[i].Status("t")
				if c.expectRows("_raw", want...); (s.Problem != "") != (i == 2) { // Only a typed table waits.
					t.Errorf("%s, step %d: %+v", mode, i, s)
				}
				stop()
			}
		})
	}
}

func TestEmptyTailIsNoLag(t *testing.T) {
	inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
		c.produce(0, "a")
		c.log.edit(0, func(p *fakePartition) { p.end += 5 })
		c.start()
		if c.expect("_raw", "a"); c.status().Problem != "" || c.status().LagMs != 0 {
			t.Errorf("status %+v", c.status())
		}
		c.produce(0, "b")
		c.expect("_raw", "a", "b")
	})
}

func TestAcceptedAlterationLosesNoRecord(t *testing.T) {
	inCluster(t, protocol.TableCanal, 1, func(c *cluster) {
		const message = `{"data":[{"id":"%d","v":"7"}],"database":"d","isDdl":false,"mysqlType":{"id":"int","v":%q},"pkNames":["id"],"table":"t","type":"INSERT"}`
		c.produce(0, fmt.Sprintf(message, 1, "int"), fmt.Sprintf(message, 2, "blob"), fmt.Sprintf(message, 3, "blob"))
		c.start()
		c.expectPause(protocol.TableBadRecord)
		c.expectRows("id", "1")
		c.accept()
		c.expect("id:v", "1:", "2:7", "3:7")
	})
}
