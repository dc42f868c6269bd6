package clientconfig

import (
	"cmp"
	"errors"
	"hash/crc32"
	"hash/fnv"
	"maps"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Producer has the properties that only a command which writes records can apply.
type Producer struct {
	// BatchSize is batch.size in bytes, or 0 if it is not set. It is a target: a larger record must
	// still be sent. kgo only has a limit, which refuses such a record.
	BatchSize int32
	// DeliveryTimeout is delivery.timeout.ms, or 0 if it is not set. kgo would count it from a
	// record's timestamp, and so fail every old record that is copied.
	DeliveryTimeout time.Duration
	// Partitioner chooses the partition of a record. It is nil for kgo's default, which hashes keys
	// as Java does.
	Partitioner kgo.Partitioner
}

// minBatchBytes is the least batch limit that kgo takes.
const minBatchBytes = 512

// Producer returns the settings for writing records. choosesPartitions says that the command needs
// no partitioner. Otherwise one that ottla lacks is an error, since keys would go to other
// partitions than the user expects.
func (c *Config) Producer(choosesPartitions bool) (Producer, error) {
	var p Producer
	var err error
	if c.Has("batch.size") {
		if p.BatchSize, err = parseNumber(c.values["batch.size"], minBatchBytes, c.maxRequestBytes()); err != nil {
			return p, c.invalid("batch.size", err)
		}
	}
	if value := c.values["delivery.timeout.ms"]; value != "" {
		if p.DeliveryTimeout, err = parseDuration(value, time.Second, maxDuration); err != nil {
			return p, c.invalid("delivery.timeout.ms", err)
		}
		if value == "0" { // librdkafka's "for ever"
			p.DeliveryTimeout = maxDuration
		}
	}
	if !choosesPartitions {
		p.Partitioner, err = c.partitioner()
	}
	return p, err
}

// Idempotent returns the same properties, but with acks=all and idempotence.
func (c *Config) Idempotent() *Config {
	other := *c
	other.values = maps.Clone(c.values)
	other.values["acks"], other.values["enable.idempotence"] = "all", "true"
	return &other
}

// maxRequestBytes returns the limit of a request, which also bounds a batch.
func (c *Config) maxRequestBytes() int32 {
	n, err := parseNumber(c.values["max.request.size"], minWireBytes, maxWireBytes)
	if err != nil { // not set, or Options reports it
		return defaultWireBytes
	}
	return n
}

// producerOptions reads acks, enable.idempotence and max.in.flight.requests.per.connection.
func (c *Config) producerOptions() ([]kgo.Opt, error) {
	acks := strings.ToLower(cmp.Or(c.values["acks"], "all"))
	opts, err := Acks(acks)
	if err != nil {
		return nil, c.invalid("acks", err)
	}
	idempotent, err := c.boolean("enable.idempotence", true)
	if err != nil {
		return nil, err
	}
	const inFlightKey = "max.in.flight.requests.per.connection"
	inFlight, err := parseNumber(cmp.Or(c.values[inFlightKey], "1"), 1, maxInFlight)
	if err != nil {
		return nil, c.invalid(inFlightKey, err)
	}
	if idempotent && acks != "0" && acks != "1" {
		return opts, nil // kgo keeps the order with up to five requests, and takes no other number
	}
	return append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(int(inFlight))), nil
}

// maxInFlight bounds the produce requests that are in flight to one broker. librdkafka's default
// is a million.
const maxInFlight = 1000

// partitioner reads Java's partitioner.class and partitioner.ignore.keys, and librdkafka's
// partitioner.
func (c *Config) partitioner() (kgo.Partitioner, error) {
	const javaPackage = "org.apache.kafka.clients.producer."
	switch c.values["partitioner.class"] {
	case "", javaPackage + "internals.DefaultPartitioner":
	case javaPackage + "RoundRobinPartitioner":
		return kgo.RoundRobinPartitioner(), nil
	case javaPackage + "UniformStickyPartitioner":
		return kgo.StickyPartitioner(), nil
	default:
		return nil, c.invalid("partitioner.class", errors.New("ottla cannot run a Java class; add -X partitioner.class= to partition by the hash of the key"))
	}
	if ignore, err := c.boolean("partitioner.ignore.keys", false); err != nil || ignore {
		return kgo.StickyPartitioner(), err
	}
	name, spreadsNullKeys := strings.CutSuffix(strings.ToLower(c.values["partitioner"]), "_random")
	var keyed kgo.Partitioner
	switch name {
	case "":
		return nil, nil
	case "random":
		return kgo.StickyPartitioner(), nil
	case "murmur2":
		keyed = kgo.StickyKeyPartitioner(nil)
	case "consistent":
		keyed = kgo.StickyKeyPartitioner(func(key []byte, n int) int { return int(crc32.ChecksumIEEE(key) % uint32(n)) })
	case "fnv1a":
		keyed = kgo.StickyKeyPartitioner(kgo.SaramaCompatHasher(fnv1a))
	default:
		return nil, c.invalid("partitioner", errors.New("choose random, or consistent, murmur2 or fnv1a with or without _random"))
	}
	if spreadsNullKeys {
		return keyed, nil
	}
	return hashingNullKeys(keyed), nil
}

// hashingNullKeys returns a partitioner that treats a null key as an empty one.
func hashingNullKeys(keyed kgo.Partitioner) kgo.Partitioner {
	return kgo.BasicConsistentPartitioner(func(topic string) func(*kgo.Record, int) int {
		partitioner := keyed.ForTopic(topic)
		return func(r *kgo.Record, n int) int {
			if r.Key == nil {
				r = &kgo.Record{Key: []byte{}}
			}
			return partitioner.Partition(r, n)
		}
	})
}

func fnv1a(key []byte) uint32 {
	h := fnv.New32a()
	h.Write(key)
	return h.Sum32()
}
