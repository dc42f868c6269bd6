package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/lists"
)

// An AlterError is the answer to a client whose change was refused. Code and
// message are Apache Kafka's.
type AlterError struct {
	Code    int16
	Message string
}

func (e *AlterError) Error() string { return kerr.ErrorForCode(e.Code).Error() + " " + e.Message }

func alterError(code *kerr.Error, format string, args ...any) *AlterError {
	return &AlterError{Code: code.Code, Message: fmt.Sprintf(format, args...)}
}

// orAlterError makes an AlterError from an error about a value.
func orAlterError(err error, code *kerr.Error) *AlterError {
	var bad *InvalidError
	if errors.As(err, &bad) {
		return &AlterError{Code: code.Code, Message: bad.Kafka()}
	}
	return &AlterError{Code: code.Code, Message: err.Error()}
}

// ValidateTopic checks all the settings that a topic would have. Errors are of type *AlterError.
// Source: LogConfig.validate, ControllerConfigurationValidator.
func (c *Config) ValidateTopic(overrides map[string]string) error {
	values, err := validateAll(topicTable, overrides, func(name string) *AlterError {
		return alterError(kerr.InvalidConfig, "Unknown topic config name: %s", name)
	})
	if err != nil {
		return err
	}
	number := func(name string) int64 {
		if v, ok := values[name]; ok {
			return v.integer
		}
		return c.topic.settings[name].integer
	}
	if low, high := number("min.compaction.lag.ms"), number("max.compaction.lag.ms"); low > high {
		return alterError(kerr.InvalidConfig, "conflict topic config setting min.compaction.lag.ms (%d) > max.compaction.lag.ms (%d)", low, high)
	}
	if values["remote.storage.enable"].boolean {
		return c.validateRemote(number)
	}
	return nil
}

// validateRemote checks the settings of a topic with remote storage.
func (c *Config) validateRemote(number func(string) int64) error {
	if !c.Bool("remote.log.storage.system.enable") {
		return alterError(kerr.InvalidConfig, "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.")
	}
	for _, unit := range []string{"bytes", "ms"} {
		all, here := number("retention."+unit), number("local.retention."+unit)
		switch {
		case all < 0 || here == -2:
		case here == -1:
			return alterError(kerr.InvalidConfig, "Invalid value -1 for configuration local.retention.%s: Value must not be -1 as retention.%s value is set as %d.", unit, unit, all)
		case here > all:
			return alterError(kerr.InvalidConfig, "Invalid value %d for configuration local.retention.%s: Value must not be more than retention.%s property value: %d", here, unit, unit, all)
		}
		if here == -2 {
			here = all
		}
		if lag := number("remote.copy.lag." + unit); lag > 0 && here >= 0 && lag > here {
			return alterError(kerr.InvalidConfig, "Invalid value %d for configuration remote.copy.lag.%s: Value must not exceed local.retention.%s (effective value: %d)", lag, unit, unit, here)
		}
	}
	return nil
}

// CompactsRemote reports whether a topic with these settings is compacted and has remote storage,
// which Apache Kafka does not know.
func (c *Config) CompactsRemote(overrides map[string]string) bool {
	t := c.Topic(overrides)
	return t.Bool("remote.storage.enable") && slices.Contains(t.List("cleanup.policy"), "compact")
}

// ValidateRemoteEnd checks that a topic's remote storage is not switched off by settings that say
// nothing about what is there, nor if that is the last value of some keys. Source:
// LogConfig.validateTurningOffRemoteStorageWithDelete.
func (c *Config) ValidateRemoteEnd(was, next map[string]string) error {
	if !c.Topic(was).Bool("remote.storage.enable") || c.Topic(next).Bool("remote.storage.enable") {
		return nil
	}
	if !slices.Contains(c.Topic(next).List("cleanup.policy"), "delete") {
		return alterError(kerr.InvalidConfig, "It is invalid to disable remote storage for a topic that is only compacted: the latest values of keys that were not written recently "+
			"exist only in remote storage. Copy the topic to one without remote storage, or add `delete` to cleanup.policy if these values may be deleted.")
	}
	if c.Topic(next).Bool("remote.log.delete.on.disable") {
		return nil
	}
	return alterError(kerr.InvalidConfig, "It is invalid to disable remote storage without deleting remote data. "+
		"If you want to disable remote storage and delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.")
}

// validateAll parses all the settings. unknown returns the error for a name that
// is not in the table.
func validateAll(t *table, overrides map[string]string, unknown func(name string) *AlterError) (map[string]value, error) {
	values := map[string]value{}
	for _, name := range slices.Sorted(maps.Keys(overrides)) {
		if t.find(name) == nil {
			return nil, unknown(name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(overrides)) {
		v, err := t.find(name).parse(overrides[name])
		if err != nil {
			return nil, orAlterError(err, kerr.InvalidConfig)
		}
		values[name] = v
	}
	return values, nil
}

// ValidateGroup checks all the settings that a group would have. Errors are of type *AlterError.
// Source: GroupConfig.validate.
func (c *Config) ValidateGroup(overrides map[string]string) error {
	values, err := validateAll(groupTable, overrides, func(name string) *AlterError {
		return alterError(kerr.InvalidConfig, "Unknown group config name: %s", name)
	})
	if err != nil {
		return err
	}
	if tags := splitList(overrides["streams.rack.aware.assignment.tags"]); len(lists.Distinct(tags)) < len(tags) {
		return alterError(kerr.InvalidConfig, "streams.rack.aware.assignment.tags must not contain duplicate tag keys.")
	}
	if err := c.withinGroupLimits(values); err != nil {
		return err
	}
	if name, ok := values["streams.assignor.name"]; ok && !slices.Contains(c.List("group.streams.assignors"), name.text) {
		return alterError(kerr.InvalidConfig, "streams.assignor.name '%s' is not a registered task assignor. Registered assignors are: [%s].",
			name.text, strings.Join(c.List("group.streams.assignors"), ", "))
	}
	if strings.HasPrefix(values["errors.deadletterqueue.topic.name"].text, "__") {
		return alterError(kerr.InvalidConfig, "errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'")
	}
	if err := c.Group(overrides).validateRetries(); err != nil {
		return err
	}
	return c.sessionsExceedHeartbeats(values)
}

// validateRetries refuses settings for backoff and dead letters that would not take effect.
func (g *Group) validateRetries() error {
	if first, most := g.Int("ottla.share.retry.backoff.ms"), g.Int("ottla.share.retry.backoff.max.ms"); first > most {
		return alterError(kerr.InvalidConfig, "ottla.share.retry.backoff.ms (%d) must not exceed ottla.share.retry.backoff.max.ms (%d)", first, most)
	}
	if g.Bool("ottla.deadletterqueue.copy.headers.enable") && !g.Bool("errors.deadletterqueue.copy.record.enable") {
		return alterError(kerr.InvalidConfig, "ottla.deadletterqueue.copy.headers.enable requires errors.deadletterqueue.copy.record.enable=true")
	}
	return nil
}

// withinGroupLimits checks a group's numbers against the broker's group.*.min.…
// and group.*.max.… keys.
func (c *Config) withinGroupLimits(values map[string]value) error {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		kind, rest, _ := strings.Cut(name, ".")
		low, high := brokerTable.find("group."+kind+".min."+rest), brokerTable.find("group."+kind+".max."+strings.TrimPrefix(rest, "num."))
		n := values[name].integer
		switch {
		case low != nil && high != nil:
			if from, to := c.Long(low.Name), c.Long(high.Name); n < from || n > to {
				return alterError(kerr.InvalidConfig, "%s must be in the range %d to %d inclusive.", name, from, to)
			}
		case high != nil && n > c.Long(high.Name):
			return alterError(kerr.InvalidConfig, "%s must be less than or equal to %d", name, c.Long(high.Name))
		case low != nil && n < c.Long(low.Name):
			return alterError(kerr.InvalidConfig, "%s must be greater than or equal to %d", name, c.Long(low.Name))
		}
	}
	return nil
}

func (c *Config) sessionsExceedHeartbeats(values map[string]value) error {
	number := func(name string) int64 {
		if v, ok := values[name]; ok {
			return v.integer
		}
		return c.Long("group." + name)
	}
	for _, kind := range []string{"consumer", "share", "streams"} {
		session, heartbeat := kind+".session.timeout.ms", kind+".heartbeat.interval.ms"
		if number(session) <= number(heartbeat) {
			return alterError(kerr.InvalidConfig, "%s must be greater than %s", session, heartbeat)
		}
	}
	return nil
}

// ValidateBroker checks all the dynamic settings that a node would have, or the whole cluster if
// perBroker is false. c is the node's present configuration. Unknown keys are valid, as in Kafka,
// because a plug-in may know them. Errors are of type *AlterError. Source: DynamicBrokerConfig.
func (c *Config) ValidateBroker(overrides map[string]string, perBroker bool) error {
	var readOnly, listenerOnly, brokerOnly []string
	for _, name := range slices.Sorted(maps.Keys(overrides)) {
		k, known := Lookup(name)
		switch {
		case !known:
		case k.Mode == ReadOnly:
			readOnly = append(readOnly, name)
		case k.Name == name && slices.Contains(listenerSecurity, name):
			listenerOnly = append(listenerOnly, name)
		case !perBroker && k.Mode == PerBroker:
			brokerOnly = append(brokerOnly, name)
		}
	}
	for _, bad := range []struct {
		names []string
		why   string
	}{
		{readOnly, "Cannot update these configs dynamically"},
		{listenerOnly, "These security configs can be dynamically updated only per-listener using the listener prefix"},
		{brokerOnly, "Cannot update these configs at default cluster level, broker id must be specified"},
	} {
		if len(bad.names) > 0 {
			return alterError(kerr.InvalidRequest, "%s: [%s]", bad.why, strings.Join(bad.names, ", "))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(overrides)) {
		if err := c.validateDynamic(name, overrides[name]); err != nil {
			return err
		}
	}
	return nil
}

// listenerSecurity has the keys that are dynamic only for a single listener.
var listenerSecurity = []string{
	"ssl.key.password", "ssl.keystore.certificate.chain", "ssl.keystore.key", "ssl.keystore.location",
	"ssl.keystore.password", "ssl.keystore.type", "ssl.truststore.certificates", "ssl.truststore.location",
	"ssl.truststore.password", "ssl.truststore.type",
}

// atStart reports whether ottla reads a key only when it starts. A change is refused, because it
// would have no effect. Kafka can open listeners while it runs, with all that belongs to them. Of a
// listener that is open, it changes no more than ottla does.
func (k *Key) atStart() bool {
	switch {
	case k.Name == "listener.security.protocol.map", k.Name == "listeners", k.Name == "sasl.mechanism.inter.broker.protocol":
		return true
	case k.State != Honoured && k.State != Different:
		return false
	}
	return isTLS(k.Name) && !slices.Contains(listenerSecurity, k.Name)
}

// inForce returns the value that a key has at present, under the name by which it is set.
func (c *Config) inForce(k *Key, name string) string {
	if own, ok := c.others[name]; ok {
		return own.text
	}
	return c.String(k.Name)
}

func (c *Config) validateDynamic(name, text string) error {
	k, known := Lookup(name)
	if !known {
		return nil
	}
	if hasReference(name, text) { // to resolve it would let a client read the node's files
		return alterError(kerr.InvalidRequest, "%s: ${…} is resolved only in the broker's file and environment; give the value itself", name)
	}
	v, err := k.parse(text)
	if err != nil {
		return orAlterError(err, kerr.InvalidRequest)
	}
	if k.refuses(name, v.text) {
		return alterError(kerr.InvalidRequest, "%s: %s", name, k.Why)
	}
	if k.atStart() && v.text != c.inForce(k, name) {
		return alterError(kerr.InvalidRequest, "%s cannot be changed dynamically yet: set it in the broker's file and restart the broker", name)
	}
	if name == "max.connections.per.ip.overrides" {
		if _, err := parseOverrides(text); err != nil {
			return orAlterError(err, kerr.InvalidRequest)
		}
	}
	if strings.HasPrefix(name, "num.") && strings.Contains(name, ".threads") || name == "num.replica.fetchers" || name == "background.threads" {
		return c.validateThreads(name, v.integer)
	}
	return nil
}

// validateThreads allows between half and double the present number of threads.
// Source: DynamicThreadPool.
func (c *Config) validateThreads(name string, n int64) error {
	now := c.Long(name)
	problem := ""
	switch {
	case n < now/2:
		problem = "value should be at least half the current value "
	case n > now*2:
		problem = "value should not be greater than double the current value "
	default:
		return nil
	}
	return alterError(kerr.InvalidRequest, "Dynamic thread count update validation failed for %s=%d, %s%d", name, n, problem, now)
}

// ParseBrokerResource parses the resource name of a broker, which is a node id. An empty name means
// the defaults of the whole cluster, and then id is -1. Errors are of type *AlterError.
func ParseBrokerResource(name string) (id int32, clusterDefault bool, err error) {
	if name == "" {
		return -1, true, nil
	}
	n, parseErr := strconv.ParseInt(name, 10, 32)
	if parseErr != nil {
		return 0, false, alterError(kerr.InvalidRequest, "Unable to parse broker name as a base 10 number.")
	}
	if n < 0 {
		return 0, false, alterError(kerr.InvalidRequest, "Invalid negative broker ID.")
	}
	return int32(n), false, nil
}
