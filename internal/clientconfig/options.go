package clientconfig

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/config"
	"ottla/internal/protocol/handshake"
)

const defaultClientID = "ottla-cli"

// Options returns the options of a kgo client, except for its seeds and its batch size. It reads
// the key stores and the JAAS file. Its errors name the property, and contain no secret.
func (c *Config) Options() ([]kgo.Opt, error) {

	opts := []kgo.Opt{kgo.ClientID(defaultClientID), kgo.ProducerLinger(5 * time.Millisecond)} // as in Java
	for _, key := range slices.Sorted(maps.Keys(c.values)) {
		if tuning[key] == nil {
			continue
		}
		more, err := tuning[key](c.values[key])
		if err != nil {
			return nil, c.invalid(key, err)
		}
		opts = append(opts, more...)
	}
	producing, err := c.producerOptions()
	if err != nil {
		return nil, err
	}
	secure, err := c.securityOptions()
	return slices.Concat(opts, producing, secure), err
}

// securityOptions reads security.protocol and the properties that it needs.
func (c *Config) securityOptions() ([]kgo.Opt, error) {
	if err := c.checkSecurityKeys(); err != nil {
		return nil, err
	}
	protocol := strings.ToUpper(c.values["security.protocol"])
	if !slices.Contains([]string{"", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol) {
		return nil, c.invalid("security.protocol", errors.New("choose PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"))
	}
	var opts []kgo.Opt
	if strings.HasSuffix(protocol, "SSL") {
		dial, err := c.tlsDialer()
		if err != nil {
			return nil, err
		}
		if c.dial == nil { // a command's; a mirror checks its source by itself
			dial = handshake.OneCluster(dial)
		}
		opts = append(opts, handshake.Dialer(dial))
	}
	if strings.HasPrefix(protocol, "SASL_") {
		mechanism, err := c.mechanism()
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.SASL(mechanism))
	}
	return opts, nil
}

// A setter turns the value of one property into options.
type setter func(value string) ([]kgo.Opt, error)

// The bounds of kgo for requests and responses, in bytes.
const (
	minWireBytes     = 1 << 20 // holds a batch of the default limit
	defaultWireBytes = 100 << 20
	maxWireBytes     = 1 << 30
)

// tuning has the properties that stand alone. Java takes wider ranges than kgo, so a number beyond
// kgo's bounds becomes the nearest one within them.
var tuning = map[string]setter{
	"client.id":   func(s string) ([]kgo.Opt, error) { return []kgo.Opt{kgo.ClientID(s)}, nil },
	"client.rack": func(s string) ([]kgo.Opt, error) { return []kgo.Opt{kgo.Rack(s)}, nil },

	"compression.type":   compression,
	"buffer.memory":      number(0, math.MaxInt32, func(n int32) kgo.Opt { return kgo.MaxBufferedBytes(int(n)) }),
	"max.request.size":   number(minWireBytes, maxWireBytes, func(n int32) kgo.Opt { return kgo.BrokerMaxWriteBytes(n) }),
	"retries":            number(0, math.MaxInt32, func(n int32) kgo.Opt { return kgo.RecordRetries(int(n)) }),
	"linger.ms":          duration(0, time.Minute, kgo.ProducerLinger),
	"request.timeout.ms": duration(100*time.Millisecond, maxDuration, kgo.ProduceRequestTimeout),

	"isolation.level":           isolationLevel,
	"fetch.max.bytes":           fetchMaxBytes,
	"fetch.min.bytes":           number(0, math.MaxInt32, func(n int32) kgo.Opt { return kgo.FetchMinBytes(n) }),
	"max.partition.fetch.bytes": number(1, math.MaxInt32, func(n int32) kgo.Opt { return kgo.FetchMaxPartitionBytes(n) }),
	"fetch.max.wait.ms":         duration(10*time.Millisecond, maxDuration, kgo.FetchMaxWait),

	"metadata.max.age.ms":     duration(5*time.Second, time.Hour, kgo.MetadataMaxAge),
	"connections.max.idle.ms": maxIdle,
}

func compression(value string) ([]kgo.Opt, error) {
	if strings.EqualFold(value, "inherit") { // librdkafka's default for a topic
		return nil, nil
	}
	opt, err := Compression(strings.ToLower(value))
	return []kgo.Opt{opt}, err
}

func isolationLevel(value string) ([]kgo.Opt, error) {
	switch strings.ToLower(value) {
	case "read_committed":
		return []kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted())}, nil
	case "read_uncommitted":
		return []kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadUncommitted())}, nil
	}
	return nil, errors.New("choose read_committed or read_uncommitted")
}

// fetchMaxBytes also raises the limit of a response, which has to hold the records and its headers.
func fetchMaxBytes(value string) ([]kgo.Opt, error) {
	n, err := parseNumber(value, 1, maxWireBytes/2)
	return []kgo.Opt{kgo.FetchMaxBytes(n), kgo.BrokerMaxReadBytes(max(2*n, defaultWireBytes))}, err
}

// maxIdle takes "never" as the longest time that kgo allows. Never is a negative number in Java,
// and 0 in librdkafka.
func maxIdle(value string) ([]kgo.Opt, error) {
	const longest = 15 * time.Minute
	if n, err := strconv.ParseInt(value, 10, 64); err == nil && n <= 0 {
		return []kgo.Opt{kgo.ConnIdleTimeout(longest)}, nil
	}
	return duration(100*time.Millisecond, longest, kgo.ConnIdleTimeout)(value)
}

func number(least, most int32, option func(int32) kgo.Opt) setter {
	return func(value string) ([]kgo.Opt, error) {
		n, err := parseNumber(value, least, most)
		return []kgo.Opt{option(n)}, err
	}
}

func duration[O kgo.Opt](least, most time.Duration, option func(time.Duration) O) setter {
	return func(value string) ([]kgo.Opt, error) {
		d, err := parseDuration(value, least, most)
		return []kgo.Opt{option(d)}, err
	}
}

// parseNumber reads a number or a size such as 128KiB, and moves it into the bounds.
func parseNumber(value string, least, most int32) (int32, error) {
	n, err := strconv.ParseInt(value, 10, 64) // ParseSize lacks the precision for Long.MAX_VALUE
	if err != nil {
		n, err = config.ParseSize(value)
	}
	if err != nil || n < 0 {
		return 0, errors.New("write a number")
	}
	return int32(min(max(n, int64(least)), int64(most))), nil
}

// maxDuration is the longest time that fits into a request.
const maxDuration = math.MaxInt32 * time.Millisecond

// parseDuration reads milliseconds or a time such as 5s, and moves it into the bounds.
func parseDuration(value string, least, most time.Duration) (time.Duration, error) {
	ms, err := config.ParseMilliseconds(value)
	if err != nil {
		ms, err = config.ParseMilliseconds(value + "ms") // librdkafka takes fractions
	}
	if err != nil {
		return 0, errors.New("write a time in milliseconds, or 5s")
	}
	return max(time.Duration(min(ms, most.Milliseconds()))*time.Millisecond, least), nil
}

// boolean reads a property in the spellings of Java and librdkafka.
func (c *Config) boolean(key string, unset bool) (bool, error) {
	if !c.Has(key) {
		return unset, nil
	}
	b, err := strconv.ParseBool(strings.ToLower(c.values[key]))
	if err != nil {
		return false, c.invalid(key, errors.New("choose true or false"))
	}
	return b, nil
}
