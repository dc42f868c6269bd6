//go:build browser

package browser

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/heapprofiler"
	"github.com/chromedp/cdproto/performance"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/loadtest"
)

// withoutScripts returns the HTML of a page as it stands, with its styles and without its scripts.
const withoutScripts = `{ const page = document.documentElement.cloneNode(true); page.querySelectorAll('script').forEach(s => s.remove());
	'<!DOCTYPE html><base href="' + location.href + '">' + page.outerHTML; }`

// TestBrowserFirstPage: the scripts, styles and layout of the whole first page take a new browser
// less than 50 ms of CPU time. A slow or busy machine may take 3.5 times as long as it needs for
// the same page as finished HTML.
func TestBrowserFirstPage(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	took, html := loadFirstPage(t, b.ConsoleURL(), b.ConsoleURL())
	static := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, html) // the browser would miss it
	}))
	defer static.Close()
	baseline, _ := loadFirstPage(t, b.ConsoleURL(), static.URL)
	t.Logf("the first page takes %v, and as finished HTML %v", took, baseline)
	if limit := max(50*time.Millisecond, baseline*7/2); took <= 0 || took > limit {
		t.Errorf("that is not within %v", limit)
	}
}

// loadFirstPage opens url in a new browser, and returns the CPU time of its scripts, styles and
// layout. Chromium leaves out what a script does after an await; the console draws nothing there.
func loadFirstPage(t *testing.T, console, url string) (took time.Duration, html string) {
	t.Helper()
	ctx := browse(t, console+"/icon.svg")
	_, err := chromedp.Call(ctx, performance.Enable, performance.EnableParams{TimeDomain: performance.EnableTimeDomainThreadTicks})
	check(t, err)
	do(t, ctx, chromedp.Navigate(url), waitFor("Nothing is wrong."), waitFor("Last hour"), waitFor("Running"))
	expect(ctx, t, `new Promise(done => requestAnimationFrame(() => setTimeout(done, 0, 'drawn')))`, "drawn")
	result, err := chromedp.Call(ctx, performance.GetMetrics, cdp.Empty{})
	check(t, err)
	for _, m := range result.Metrics {
		if slices.Contains([]string{"ScriptDuration", "LayoutDuration", "RecalcStyleDuration"}, m.Name) {
			took += time.Duration(m.Value * float64(time.Second))
		}
	}
	html, err = chromedp.Run(ctx, chromedp.Evaluate[string](withoutScripts))
	check(t, err)
	return took.Round(time.Millisecond), html
}

// countPaints notes the frame of each time that the page is drawn.
const countPaints = `{ const real = paint; window.paints = []; paint = () => { paints.push(document.timeline.currentTime); real(); }; }`

// TestBrowserTail: on a slow machine, a tail shows 10,000 records a second for 20 seconds. It
// misses none, draws at most once a frame, shows what the visitor types meanwhile without much
// delay, and takes no more memory in the end than in the middle.
func TestBrowserTail(t *testing.T) {
	const rate, records = 10_000, 200_000
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0", "num.partitions": "6"})
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.DefaultProduceTopic("busy"), kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(5*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("before")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	ctx := browse(t, b.ConsoleURL()+"/topics/busy/records")
	do(t, ctx, waitFor("0 records since"), waitForIn(".records", "before"), chromedp.Evaluate[chromedp.Void](countPaints))
	if _, err := chromedp.Call(ctx, emulation.SetCPUThrottlingRate, emulation.SetCPUThrottlingRateParams{Rate: 4}); err != nil {
		t.Fatal(err)
	}
	do(t, ctx, chromedp.Click(chromedp.CSS("input[name=text]")), chromedp.Evaluate[chromedp.Void](timeKeys))
	idle := typeDuring(ctx, t, func() {})
	heap := func() (bytes float64) {
		_, err := chromedp.Call(ctx, heapprofiler.CollectGarbage, cdp.Empty{})
		if err != nil {
			t.Fatal(err)
		}
		usage, err := chromedp.Call(ctx, runtime.GetHeapUsage, cdp.Empty{})
		if err != nil {
			t.Fatal(err)
		}
		return usage.UsedSize + usage.EmbedderHeapUsedSize
	}
	n, half := 0, 0.0
	load := loadtest.Load{Records: records, Rate: rate, Value: func() []byte {
		n++
		return fmt.Appendf(nil, `{"id":%d,"status":"paid","note":%q}`, n, strings.Repeat("x", 100))
	}}
	send := func(value []byte, _ time.Time, _ *loadtest.Meter) {
		if n == records/2 {
			half = heap()
		}
		client.Produce(t.Context(), kgo.SliceRecord(value), func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	busy := typeDuring(ctx, t, func() { load.Send(t.Context(), loadtest.NewRun(), send) })
	checkResponsive(t, idle, busy)
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	do(t, ctx, waitFor("200,000 records since"))
	skipped, err := chromedp.Run(ctx, chromedp.Evaluate[int](`job.skipped + (job.read - job.found)`))
	if err != nil || skipped != 0 {
		t.Errorf("%d records were not shown, %v", skipped, err)
	}
	paints, err := chromedp.Run(ctx, chromedp.Evaluate[[]float64](`paints`))
	if distinct := slices.Compact(slices.Clone(paints)); err != nil || len(paints) == 0 || len(distinct) < len(paints) {
		t.Errorf("the page was drawn %d times in %d frames, %v", len(paints), len(distinct), err)
	}
	end := heap()
	t.Logf("the page takes %.1f MB in the middle, and %.1f MB in the end", half/1e6, end/1e6)
	if end > half+10<<20 {
		t.Error("its memory grows with what it has shown")
	}
}
