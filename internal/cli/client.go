package cli

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	kafka "github.com/twmb/franz-go/pkg/sasl"

	"ottla"
	"ottla/internal/ask"
	"ottla/internal/auth/oidc"
	"ottla/internal/auth/sasl"
	"ottla/internal/certs"
	"ottla/internal/config"
)

// dial returns a client that is connected to a broker and set up as the flags say. Extra options
// override the flags. The caller closes the client.
func (a *app) dial(ctx context.Context, extra ...kgo.Opt) (*kgo.Client, error) {
	props, err := a.clientProperties()
	if err != nil {
		return nil, err
	}
	opts, err := a.clientOptions(props)
	if err != nil {
		return nil, err
	}
	client, err := a.connectToAny(ctx, bootstrapServers(props), append(opts, extra...))
	if err != nil {
		if errors.Is(err, context.Canceled) || errors.As(err, new(*usageError)) {
			return nil, err
		}
		if exitCode(err) == ExitForbidden {
			return nil, ask.Failed("log in at "+props["bootstrap.servers"], err, "",
				"see sasl.mechanism, and the name and password in sasl.jaas.config")
		}
		if servers := props["bootstrap.servers"]; errors.Is(err, context.DeadlineExceeded) && listens(servers) {
			return nil, ask.Failed("ask "+servers, context.DeadlineExceeded, "", "something listens there; a broker that still starts says in its log and at /readyz what it waits for")
		}
		return nil, &noBrokerError{props["bootstrap.servers"], err}
	}
	return client, nil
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
	if err := client.Ping(ctx); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

// bootstrapServers returns the addresses of the brokers to ask first.
func bootstrapServers(props map[string]string) []string {
	return strings.Split(strings.ReplaceAll(props["bootstrap.servers"], " ", ""), ",")
}

// listens reports whether one of the servers accepts connections.
func listens(servers string) bool {
	return slices.ContainsFunc(strings.Split(servers, ","), func(server string) bool {
		conn, err := net.DialTimeout("tcp", strings.TrimSpace(server), time.Second)
		return err == nil && conn.Close() == nil
	})
}

// admin is like dial, and returns an admin client. Closing it closes the connections too.
func (a *app) admin(ctx context.Context) (*kadm.Client, error) {
	client, err := a.dial(ctx)
	if err != nil {
		return nil, err
	}
	return a.adminOf(client), nil
}

func (a *app) adminOf(client *kgo.Client) *kadm.Client {
	adm := kadm.NewClient(client)
	adm.SetTimeoutMillis(int32(min(a.timeout.Milliseconds(), 1<<31-1)))
	return adm
}

// clientProperties collects the Java client properties. A later source overrides an earlier one:
// defaults, --command-config, environment, -X, -b.
func (a *app) clientProperties() (map[string]string, error) {
	props := map[string]string{"bootstrap.servers": defaultBootstrap, "client.id": "ottla-cli"}
	if a.commandConfig != "" {
		file, err := config.ReadProperties(a.commandConfig)
		if err != nil {
			return nil, usagef("--command-config: %s", err)
		}
		maps.Copy(props, file)
	}
	if server := a.env("OTTLA_BOOTSTRAP_SERVER"); server != "" {
		props["bootstrap.servers"] = server
	}
	for _, kv := range a.properties {
		key, value, ok := strings.Cut(kv, "=")
		if !ok {
			return nil, usagef("-X %s: write key=value", kv)
		}
		props[key] = value
	}
	if a.bootstrap != "" {
		props["bootstrap.servers"] = a.bootstrap
	}
	return props, nil
}

// dialTimeout is how long a connection may take to be made.
const dialTimeout = 5 * time.Second

// clientOptions turns Java client properties into options of kgo.
func (a *app) clientOptions(props map[string]string) ([]kgo.Opt, error) {
	opts := []kgo.Opt{
		kgo.DialTimeout(min(a.timeout, dialTimeout)),
		kgo.RetryTimeout(a.timeout), kgo.RequestTimeoutOverhead(min(max(a.timeout, 100*time.Millisecond), 15*time.Minute)), // kgo's bounds
	}
	opts = append(opts, ask.ClientOptions(ottla.Version)...)
	if a.verbose {
		opts = append(opts, kgo.WithLogger(kgo.BasicLogger(a.err, kgo.LogLevelDebug, nil)))
	}
	for _, name := range slices.Sorted(maps.Keys(props)) {
		set, known := clientKeys[name]
		switch {
		case !known && !isAboutTokens(name):
			a.warnUnknown(name)
		case set != nil:
			opt, err := set(props[name])
			if err != nil {
				return nil, usagef("client property %s=%s: %s", name, props[name], err)
			}
			if opt != nil {
				opts = append(opts, opt)
			}
		}
	}
	if value, set := props["acks"]; set {
		acks, err := ask.Acks(value)
		if err != nil {
			return nil, usagef("client property acks=%s: %s", value, err)
		}
		opts = append(opts, acks...)
	}
	secured, err := security(props)
	return append(opts, secured...), err
}

func (a *app) warnUnknown(name string) {
	if near := config.Suggest(name, slices.Collect(maps.Keys(clientKeys))); near != "" {
		a.note("client property %s is unknown; did you mean %s?", name, near)
		return
	}
	a.note("client property %s is unknown and ignored", name)
}

// clientKeys are the Java client properties that are used. Those without a function here are read
// by security, clientProperties, clientOptions or dial.
var clientKeys = map[string]func(string) (kgo.Opt, error){
	"bootstrap.servers": nil, "security.protocol": nil, "sasl.mechanism": nil, "sasl.jaas.config": nil,
	"ssl.truststore.location": nil, "ssl.truststore.certificates": nil, "ssl.truststore.type": nil, "ssl.truststore.password": nil,
	"ssl.keystore.location": nil, "ssl.keystore.certificate.chain": nil, "ssl.keystore.key": nil, "ssl.keystore.type": nil, "ssl.keystore.password": nil,
	"ssl.key.password": nil, "ssl.endpoint.identification.algorithm": nil, "ssl.enabled.protocols": nil, "ssl.cipher.suites": nil,
	"ssl.protocol":     nil, // package certs has no use for it
	"transactional.id": nil, "acks": nil,
	"client.id":   func(s string) (kgo.Opt, error) { return kgo.ClientID(s), nil },
	"client.rack": func(s string) (kgo.Opt, error) { return kgo.Rack(s), nil },
	"enable.idempotence": func(s string) (kgo.Opt, error) {
		if s == "false" {
			return kgo.DisableIdempotentWrite(), nil
		}
		return nil, nil // idempotence is the default
	},
	"batch.size":       whole(func(n int32) kgo.Opt { return kgo.ProducerBatchMaxBytes(n) }),
	"max.request.size": whole(func(n int32) kgo.Opt { return kgo.BrokerMaxWriteBytes(max(n, 1<<20)) }),
	"buffer.memory":    whole(func(n int32) kgo.Opt { return kgo.MaxBufferedBytes(int(n)) }),
	"compression.type": ask.Compression,
	"linger.ms":        milliseconds(kgo.ProducerLinger),
	"delivery.timeout.ms": milliseconds(func(d time.Duration) kgo.ProducerOpt {
		return kgo.RecordDeliveryTimeout(d)
	}),
	"max.in.flight.requests.per.connection": whole(func(n int32) kgo.Opt { return kgo.MaxProduceRequestsInflightPerBroker(int(n)) }),
	"retries":                               whole(func(n int32) kgo.Opt { return kgo.RecordRetries(int(n)) }),
	"request.timeout.ms":                    milliseconds(func(d time.Duration) kgo.Opt { return kgo.ProduceRequestTimeout(d) }),
	"fetch.min.bytes":                       whole(func(n int32) kgo.Opt { return kgo.FetchMinBytes(n) }),
	"fetch.max.bytes":                       whole(func(n int32) kgo.Opt { return kgo.FetchMaxBytes(n) }),
	"max.partition.fetch.bytes":             whole(func(n int32) kgo.Opt { return kgo.FetchMaxPartitionBytes(n) }),
	"fetch.max.wait.ms":                     milliseconds(kgo.FetchMaxWait),
	"metadata.max.age.ms":                   milliseconds(kgo.MetadataMaxAge),
	"connections.max.idle.ms":               milliseconds(kgo.ConnIdleTimeout),
	"isolation.level": func(s string) (kgo.Opt, error) {
		switch s {
		case "read_committed":
			return kgo.FetchIsolationLevel(kgo.ReadCommitted()), nil
		case "read_uncommitted":
			return kgo.FetchIsolationLevel(kgo.ReadUncommitted()), nil
		}
		return nil, errors.New("choose read_committed or read_uncommitted")
	},
}

func whole[O kgo.Opt](opt func(int32) O) func(string) (kgo.Opt, error) {
	return func(s string) (kgo.Opt, error) {
		n, err := config.ParseSize(s)
		if err != nil || n > 1<<31-1 {
			return nil, errors.New("write a number")
		}
		return opt(int32(n)), nil
	}
}

func milliseconds[O kgo.Opt](opt func(time.Duration) O) func(string) (kgo.Opt, error) {
	return func(s string) (kgo.Opt, error) {
		ms, err := config.ParseMilliseconds(s)
		if err != nil {
			return nil, errors.New("write a time in milliseconds, or 5s")
		}
		return opt(time.Duration(ms) * time.Millisecond), nil
	}
}

// security reads security.protocol and what belongs to it.
func security(props map[string]string) ([]kgo.Opt, error) {
	protocol := strings.ToUpper(props["security.protocol"])
	var opts []kgo.Opt
	switch protocol {
	case "", "PLAINTEXT", "SASL_PLAINTEXT":
	case "SSL", "SASL_SSL":
		store, err := certs.Load(props)
		if err != nil {
			return nil, usagef("client property %s", err)
		}
		opts = append(opts, kgo.Dialer(dialTLS(store)))
	default:
		return nil, usagef("client property security.protocol=%s: choose PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", protocol)
	}
	if strings.HasPrefix(protocol, "SASL_") {
		m, err := mechanism(props)
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.SASL(m))
	}
	return opts, nil
}

// dialTLS returns a function for kgo that connects with TLS.
func dialTLS(store *certs.Store) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return store.Connect(ctx, conn, address)
	}
}

// isAboutTokens reports whether a client property says how to get a token. Nodes have the same.
func isAboutTokens(name string) bool {
	_, known := config.Lookup(name)
	return known && (strings.HasPrefix(name, "sasl.oauthbearer.") || strings.HasPrefix(name, "sasl.login."))
}

func logInByToken(props map[string]string, module config.LoginModule) (kafka.Mechanism, error) {
	props = maps.Clone(props)
	maps.DeleteFunc(props, func(name, _ string) bool { return !isAboutTokens(name) })
	c, err := config.Parse(config.Sources{Properties: props})
	if err != nil {
		return nil, err
	}
	return oidc.LogIn(c.Listener("client"), module.Options)
}

// mechanism returns how to log in. sasl.jaas.config is a line such as
//
//	org.apache.kafka.common.security.plain.PlainLoginModule required username="u" password="p";
func mechanism(props map[string]string) (kafka.Mechanism, error) {
	name, jaas := props["sasl.mechanism"], props["sasl.jaas.config"]
	module, err := config.ParseLoginModule(jaas)
	if err != nil && jaas != "" {
		return nil, usagef("client property sasl.jaas.config: %s", err)
	}
	if name == sasl.OAUTHBEARER {
		m, err := logInByToken(props, module)
		if err != nil {
			return nil, usagef("client properties: %s", err)
		}
		return m, nil
	}
	if module.Options["username"] == "" {
		return nil, usagef(`client property sasl.jaas.config has no username="…"`)
	}
	m, err := sasl.LogInAs(module.Options["username"], module.Options["password"], name)
	if err != nil {
		return nil, usagef("client property sasl.mechanism: %s", err)
	}
	return m, nil
}
