package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/config"
)

// A Readiness is the response of one node's readiness probe.
type Readiness struct {
	Ready    bool     `json:"ready" doc:"the node is in service, and a rolling update may continue"`
	Problems []string `json:"problems" doc:"lines in which the node lists its problems; a ready node can have some"`
}

// maxReadinessBytes bounds the response of /readyz that is read.
const maxReadinessBytes = 1 << 20

// brokerReady is the readiness probe for container engines, whose health checks are commands. The
// image has no other HTTP client.
func (a *app) brokerReady() *cobra.Command {
	var console string
	return a.leaf(leaf{
		use: "ready", short: "Check one node's /readyz, as a container's health check; exit 10 if it is not ready.",
		example: "ottla broker ready\nottla broker ready --console broker-2:9644", args: cobra.NoArgs, result: Readiness{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&console, "console", config.DefaultConsole, "`host:port` of the node's ottla.console.listener")
		},
		run: func(ctx context.Context, _ []string) error {
			if a.given("bootstrap-server") {
				return usagef("broker ready checks a node's console, and takes no -b: use --console host:port")
			}
			if _, _, err := net.SplitHostPort(console); err != nil {
				return usagef("--console %s is not host:port", console)
			}
			ctx, cancel := context.WithTimeout(ctx, a.timeout)
			defer cancel()
			r, err := probeReadiness(ctx, console)
			if err != nil {
				return err
			}
			verdict := map[bool]string{true: "ready", false: "not ready"}[r.Ready]
			err = a.showOne(r, verdict, func(w io.Writer) {
				fmt.Fprintln(w, verdict)
				for _, line := range r.Problems {
					fmt.Fprintf(w, "  %s\n", line)
				}
			})
			if err == nil && !r.Ready {
				return &conditionError{"the node is not ready"}
			}
			return err
		},
	})
}

// probeReadiness requests /readyz from the console at host:port, never through a proxy. If nothing
// responds, the error is a *noConsoleError.
func probeReadiness(ctx context.Context, console string) (Readiness, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+console+"/readyz", nil)
	if err != nil {
		return Readiness{}, usagef("--console: %w", err)
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return Readiness{}, &noConsoleError{console, err}
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxReadinessBytes))
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return Readiness{}, &noConsoleError{console, err}
	}
	lines := strings.Split(strings.TrimSpace(string(body)), "\n")
	switch {
	case resp.StatusCode == http.StatusOK && lines[0] == "ok":
		return Readiness{Ready: true, Problems: lines[1:]}, nil
	case resp.StatusCode == http.StatusServiceUnavailable && lines[0] == "not ok":
		return Readiness{Problems: lines[1:]}, nil
	}
	return Readiness{}, fmt.Errorf("%s responds with %s, and not as ottla's /readyz does: check --console", console, resp.Status)
}

// A noConsoleError reports that a node's console could not be reached.
type noConsoleError struct {
	address string
	err     error
}

func (e *noConsoleError) Error() string {
	return fmt.Sprintf("no console responds at %s: %s (if the node runs, give its ottla.console.listener: --console host:port)", e.address, e.err)
}

func (e *noConsoleError) Unwrap() error { return e.err }
