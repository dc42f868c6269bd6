package debugbundle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"ottla/internal/admin"
	"ottla/internal/config"
)

// pages are what is taken from each console, by the name of the part.
var pages = map[string]string{
	"live.txt": "/livez", "ready.txt": "/readyz", "metrics.txt": "/metrics", "partition-metrics.txt": "/metrics/partitions",
	"recent-warnings.jsonl": "/debug/log", "goroutines.txt": "/debug/pprof/goroutine?debug=2", "machine.json": "/api/v1/spare",
	"heap.pprof": "/debug/pprof/heap", "cpu.pprof": "/debug/pprof/profile",
}

// isProfile reports whether a part is no text.
func isProfile(name string) bool { return strings.HasSuffix(name, ".pprof") }

// nodeSources finds the nodes, and returns what they tell about themselves.
func (b *Bundle) nodeSources(ctx context.Context, o Options) (sources []source) {
	seen := map[string]bool{} // folders of nodes whose consoles answer
	if o.Client != nil {
		brokers, err := admin.New(o.Client, admin.Wait).Brokers(ctx)
		if err != nil {
			b.leaveOut("the brokers", err)
		}
		consoles := b.findConsoles(ctx, o.Client, brokers)
		for i, broker := range brokers {
			folder := folderOf(broker.ID)
			if broker.State == "fenced" {
				b.leaveOut(folder+", as a broker", errors.New("it is down or fenced"))
			} else {
				sources = append(sources, brokerSources(o.Client, broker.ID)...)
			}
			if err := consoles[i].err; err != nil {
				b.leaveOut(folder+", from its console", err)
				continue
			}
			seen[folder] = true
			sources = append(sources, b.consoleSources(folder, consoles[i].address)...)
		}
	}
	consoles := o.Consoles
	if len(consoles) == 0 && len(seen) == 0 {
		consoles = []string{config.DefaultConsole}
	}
	for _, address := range consoles {
		folder, err := b.nodeAt(ctx, address)
		switch {
		case err != nil:
			b.leaveOut("the console at "+address, err)
		case !seen[folder]:
			seen[folder] = true
			sources = append(sources, b.consoleSources(folder, address)...)
		}
	}
	return sources
}

// A console is where a broker's console answers, or why it does not.
type console struct {
	address string // host:port
	err     error
}

// findConsoles returns the consoles of brokers, in the same order.
func (b *Bundle) findConsoles(ctx context.Context, client *kgo.Client, brokers []admin.Broker) []console {
	consoles := make([]console, len(brokers))
	var finding errgroup.Group
	finding.SetLimit(atOnce)
	for i, broker := range brokers {
		finding.Go(func() error {
			c := &consoles[i]
			if c.address, c.err = consoleOf(ctx, client, broker); c.err != nil {
				return nil
			}
			// Another node on that machine may have been given the port.
			found, err := b.nodeAt(ctx, c.address)
			if c.err = err; err == nil && found != folderOf(broker.ID) {
				c.err = fmt.Errorf("the console at %s belongs to %s; specify another with --console HOST:PORT", c.address, found)
			}
			return nil
		})
	}
	_ = finding.Wait() // each has its own error
	return consoles
}

// consoleOf returns host:port of a broker's console, which its settings name.
func consoleOf(ctx context.Context, client *kgo.Client, broker admin.Broker) (string, error) {
	const key = "ottla.console.listener"
	here := isHere(ctx, broker.Host)
	r := admin.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: strconv.Itoa(int(broker.ID))}
	settings, err := admin.New(client, admin.Wait).Settings(ctx, r, []string{key})
	if err != nil { // it hangs, or has not joined the others; its console may well answer
		if here {
			return config.DefaultConsole, nil
		}
		return net.JoinHostPort(broker.Host, config.ConsolePort), nil
	}
	if len(settings) == 0 || settings[0].Value == nil || *settings[0].Value == "" {
		return "", fmt.Errorf("the console is disabled: %s is empty", key)
	}
	host, port, err := net.SplitHostPort(*settings[0].Value)
	if err != nil {
		return "", err
	}
	ip, _ := netip.ParseAddr(host) // a name is none
	switch {
	case host == "" || ip.IsUnspecified():
		host = broker.Host
	case (host == "localhost" || ip.IsLoopback()) && !here:
		return "", errors.New("the console listens only on loopback: run ottla debug bundle on that machine as well")
	}
	return net.JoinHostPort(host, port), nil
}

// isHere reports whether a host is this machine.
func isHere(ctx context.Context, host string) bool {
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return false
	}
	own, _ := net.InterfaceAddrs() // without them, only loopback is here
	for _, ip := range found {
		ip = ip.Unmap()
		if ip.IsLoopback() {
			return true
		}
		for _, address := range own {
			if prefix, err := netip.ParsePrefix(address.String()); err == nil && prefix.Addr() == ip {
				return true
			}
		}
	}
	return false
}

var nodeID = regexp.MustCompile(`ottla_broker_info\{.*node_id="(\d+)"`)

// nodeAt returns the folder of the node whose console that is. While the node starts, its id is not
// known.
func (b *Bundle) nodeAt(ctx context.Context, console string) (folder string, err error) {
	ctx, cancel := context.WithTimeout(ctx, admin.Wait)
	defer cancel()
	text, err := b.get(ctx, console, "/metrics?name[]=ottla_broker_info")
	if found := nodeID.FindSubmatch(text); found != nil {
		return "node-" + string(found[1]), nil
	}
	if text == nil {
		return "", err
	}
	return "node-at-" + strings.NewReplacer(":", "-", "[", "", "]", "").Replace(console), nil
}

func (b *Bundle) consoleSources(folder, console string) (sources []source) {
	for name, path := range pages {
		sources = append(sources, source{folder + "/" + name, func(ctx context.Context) ([]byte, error) {
			return b.get(ctx, console, path)
		}})
	}
	return sources
}

// get returns what a console answers. If the status is not 200, it returns an error as well, except
// for pages about health, where that is an answer.
func (b *Bundle) get(ctx context.Context, console, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+console+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := b.web.Do(req)
	if failed := new(url.Error); errors.As(err, &failed) {
		return nil, failed.Err // without the whole address
	}
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden {
		return nil, errors.New("the console requires authentication: run ottla debug bundle on that machine, with the --command-config of a user who has the ALTER permission on the cluster")
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxPartBytes+1))
	if err == nil && resp.StatusCode != http.StatusOK && path != "/readyz" && path != "/livez" {
		err = fmt.Errorf("the console responded with %s", resp.Status)
	}
	return text, err
}
