package cli

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
	"ottla/internal/clientconfig"
	"ottla/internal/protocol/handshake"
)

// withClient returns a leaf's run function that connects to the cluster, calls run, and closes the
// client. A command that checks its arguments does so first, and then calls dial itself.
func (a *app) withClient(run func(ctx context.Context, client *kgo.Client, args []string) error) func(context.Context, []string) error {
	return func(ctx context.Context, args []string) error {
		client, err := a.dial(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		return run(ctx, client, args)
	}
}

// dial returns a client that is connected to a broker and set up as the flags say. Extra options
// override the flags. The caller closes the client.
func (a *app) dial(ctx context.Context, extra ...kgo.Opt) (*kgo.Client, error) {
	c, err := a.clientConfig()
	if err != nil {
		return nil, err
	}
	return a.dialWith(ctx, c, extra...)
}

// dialWith is like dial, for the cluster that c names.
func (a *app) dialWith(ctx context.Context, c *clientconfig.Config, extra ...kgo.Opt) (*kgo.Client, error) {
	seeds, err := c.Seeds()
	if err != nil {
		return nil, usagef("%w", err)
	}
	opts, err := c.Options()
	if err != nil {
		return nil, usagef("%w", err)
	}
	a.warnOnce.Do(func() {
		for _, warning := range c.Warnings() {
			a.note("%s", warning)
		}
	})
	client, err := a.connectToAny(ctx, seeds, slices.Concat(a.baseOptions(), opts, extra))
	servers := strings.Join(seeds, ",")
	switch {
	case err == nil, errors.Is(err, context.Canceled), errors.As(err, new(*usageError)):
		return client, err
	case errors.As(err, new(*handshake.ThrottledError)):
		return nil, admin.Failed("connect to "+servers, err, "", "")
	case errors.Is(err, kerr.SaslAuthenticationFailed) && c.UsesKerberos():
		_, why, _ := strings.Cut(err.Error(), kerr.SaslAuthenticationFailed.Error()+": ")
		return nil, admin.Failed("authenticate to "+servers, err, why, "the broker's log has the cause")
	case exitCode(err) == ExitForbidden:
		return nil, admin.Failed("authenticate to "+servers, err, "", "check sasl.mechanism, and the username and password in sasl.jaas.config")
	case errors.Is(err, context.DeadlineExceeded) && slices.ContainsFunc(seeds, listens):
		return nil, admin.Failed("connect to "+servers, context.DeadlineExceeded, "", "the port accepts connections; a broker that is still starting reports its progress in its log and at /readyz")
	}
	return nil, &noBrokerError{servers, err}
}

// connectToAny returns a client that one of the seeds has answered. kgo asks them in turn, and
// would spend all its time on one that hangs. So each first has a quarter of --timeout, and is left
// out if it is silent. If that does not help, they may only be slow, and get the whole time.
func (a *app) connectToAny(ctx context.Context, seeds []string, opts []kgo.Opt) (*kgo.Client, error) {
	for i := 0; i < len(seeds) && len(seeds) > 1; i++ {
		client, err := connect(ctx, a.timeout/4, seeds[i:], opts)
		if err == nil || i == 0 && !errors.Is(err, context.DeadlineExceeded) {
			return client, err
		}
	}
	return connect(ctx, a.timeout, seeds, opts)
}

func connect(ctx context.Context, wait time.Duration, seeds []string, opts []kgo.Opt) (*kgo.Client, error) {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(seeds...))...)
	if err != nil {
		return nil, usagef("client: %s", err)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	err = client.Ping(ctx)
	for errors.As(err, new(*handshake.ThrottledError)) && sleep.For(ctx, time.Second) == nil {
		if again := client.Ping(ctx); !errors.Is(again, context.DeadlineExceeded) { // that would hide the cause
			err = again
		}
	}
	if err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

// listens reports whether the server accepts connections.
func listens(server string) bool {
	conn, err := net.DialTimeout("tcp", server, time.Second)
	return err == nil && conn.Close() == nil
}

func (a *app) adminOf(client *kgo.Client) *kadm.Client {
	adm := kadm.NewClient(client)
	adm.SetTimeoutMillis(int32(min(a.timeout.Milliseconds(), 1<<31-1)))
	return adm
}

// clientConfig returns the client properties. The first call loads them, so a command must add its
// own flags to a.properties before.
func (a *app) clientConfig() (*clientconfig.Config, error) {
	if a.client != nil {
		return a.client, nil
	}
	c, err := clientconfig.Load(a.clientSources())
	if err != nil {
		return nil, usagef("%w", err)
	}
	a.client = c
	return c, nil
}

// clientSources returns what the flags of all commands and the environment say about the cluster.
func (a *app) clientSources() clientconfig.Sources {
	return clientconfig.Sources{
		Env: a.Env, Properties: a.properties, Profile: ifGiven(a.flags, "profile", &a.profile),
		File: ifGiven(a.flags, "command-config", &a.commandConfig), Bootstrap: ifGiven(a.flags, "bootstrap-server", &a.bootstrap),
	}
}

// given reports whether the command line has one of the flags of all commands, even if empty.
func (a *app) given(flag string) bool { return a.flags != nil && a.flags.Changed(flag) }

// ifGiven returns the value of a flag if it is set, even to nothing, else nil.
func ifGiven(flags *pflag.FlagSet, name string, value *string) *string {
	if *value != "" || flags != nil && flags.Changed(name) {
		return value
	}
	return nil
}

// producerConfig is like clientConfig for a command that writes records. choosesPartitions says
// that the command needs no partitioner.
func (a *app) producerConfig(choosesPartitions bool) (*clientconfig.Config, clientconfig.Producer, error) {
	c, err := a.clientConfig()
	if err != nil {
		return nil, clientconfig.Producer{}, err
	}
	p, err := c.Producer(choosesPartitions)
	if err != nil {
		return nil, p, usagef("%w", err)
	}
	return c, p, nil
}

// baseOptions returns the options that --timeout and --verbose set.
func (a *app) baseOptions() []kgo.Opt {
	dialer := &net.Dialer{Timeout: min(a.timeout, clientconfig.DialTimeout)}
	opts := []kgo.Opt{
		handshake.Dialer(handshake.OneCluster(dialer.DialContext)),
		kgo.RetryTimeout(a.timeout), kgo.RequestTimeoutOverhead(min(max(a.timeout, 100*time.Millisecond), 15*time.Minute)), // kgo's bounds
	}
	if a.verbose {
		opts = append(opts, kgo.WithLogger(kgo.BasicLogger(quote.Lines(a.err), kgo.LogLevelDebug, nil)))
	}
	return append(admin.ClientOptions(ottla.Version), opts...)
}
