package policy

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/metadata"
)

// The properties that a rule can bound, besides the settings of a topic.
const (
	Replicas        = "replicas"         // the replication factor
	Partitions      = "partitions"       // of one topic
	TotalPartitions = "total.partitions" // of all topics with the prefix together
)

const (
	// rangeMark separates the bounds of a range. Alone, it allows any value of any property.
	rangeMark = ".."
	// prefixMark separates the property from the prefix in a key. No property contains it.
	prefixMark = ".prefix."
)

// A Rule says which values one property of topics may have. [Parse] makes one.
type Rule struct {
	Prefix   string // of the topics' names; empty for all topics
	Property string // Replicas, Partitions, TotalPartitions, or the key of a topic setting
	// Allowed is canonical, and has no units: MIN..MAX with optional, inclusive bounds, one number,
	// or values separated by commas.
	Allowed string

	key      *config.Key // of the setting; for a count, one that only has a name and a type
	min, max float64     // of a number; infinite if there is no bound
}

// Parse returns the rule that a property of the topics with a prefix has the allowed values. Times
// and sizes may have units. An error says how to write the rule.
func Parse(prefix, property, allowed string) (Rule, error) {
	r := Rule{Prefix: prefix, Property: property, Allowed: strings.TrimSpace(allowed), min: math.Inf(-1), max: math.Inf(1)}
	if strings.Trim(prefix, ".") != "" && metadata.CheckTopicName(prefix) != nil {
		return Rule{}, fmt.Errorf("no topic name begins with %q: a prefix has only letters, digits, '.', '_' and '-', and no wildcard", prefix)
	}
	var err error
	if r.key, err = keyOf(property); err != nil {
		return Rule{}, err
	}
	switch {
	case r.Allowed == rangeMark:
	case r.Allowed == "":
		err = errors.New("it allows no value; write .. to allow any")
	case r.isNumeric():
		err = r.parseRange()
	default:
		err = r.parseValues()
	}
	if err != nil {
		return Rule{}, fmt.Errorf("rule %s=%s: %w", property, allowed, err)
	}
	return r, nil
}

// keyOf returns the key that parses the values of a property.
func keyOf(property string) (*config.Key, error) {
	properties := []string{Replicas, Partitions, TotalPartitions}
	if slices.Contains(properties, property) {
		return &config.Key{Name: property, Type: config.Int}, nil
	}
	if strings.HasSuffix(property, ".throttled.replicas") {
		return nil, fmt.Errorf("a policy cannot bound %s, which reassignments set", property)
	}
	if k := config.Find(kmsg.ConfigResourceTypeTopic, property); k != nil && !k.Internal {
		return k, nil
	}
	for _, k := range config.Keys(kmsg.ConfigResourceTypeTopic) {
		if !k.Internal {
			properties = append(properties, k.Name)
		}
	}
	if near := config.Suggest(property, properties); near != "" {
		return nil, fmt.Errorf("a policy cannot bound %q; did you mean %s?", property, near)
	}
	return nil, fmt.Errorf("a policy cannot bound %q; choose %s, %s, %s or a topic setting", property, Replicas, Partitions, TotalPartitions)
}

func (r *Rule) parseRange() error {
	low, high, isRange := strings.Cut(r.Allowed, rangeMark)
	switch {
	case strings.HasPrefix(high, "."):
		return errors.New("write a range with two dots, as in 1..5")
	case r.Property == TotalPartitions && !isRange:
		low, high = "", low
	case r.Property == TotalPartitions && low != "":
		return errors.New("a total has only an upper bound")
	case !isRange:
		high = low
	}
	low, lowErr := r.parseBound(low, &r.min)
	high, highErr := r.parseBound(high, &r.max)
	if err := cmp.Or(lowErr, highErr); err != nil {
		return err
	}
	if r.min > r.max {
		return errors.New("the lower bound is above the upper one")
	}
	if r.Allowed = low + rangeMark + high; r.min == r.max {
		r.Allowed = low
	}
	return nil
}

// parseBound stores one end of a range in bound, unless it is open, and returns its canonical text.
func (r *Rule) parseBound(text string, bound *float64) (string, error) {
	text, err := r.key.FromHuman(text)
	if err != nil || text == "" {
		return "", err
	}
	if n, err := strconv.ParseFloat(text, 64); err != nil || math.IsNaN(n) || n < 0 && !r.isSetting() {
		return "", fmt.Errorf("%q is not a valid bound; write a number, MIN..MAX, MIN.. or ..MAX", text)
	}
	text, err = r.key.Canonical(text)
	*bound = r.number(text)
	return text, err
}

func (r *Rule) parseValues() error {
	values := strings.Split(r.Allowed, ",")
	for i := range values {
		var err error
		if values[i], err = r.key.Canonical(values[i]); err != nil {
			return err
		}
		if values[i] == "" {
			return errors.New("it has an empty value")
		}
	}
	slices.Sort(values)
	r.Allowed = strings.Join(slices.Compact(values), ",")
	return nil
}

// Key returns the cluster setting that holds the rule for a prefix and a property.
func Key(prefix, property string) string {
	if prefix == "" {
		return config.PolicyKeyPrefix + property
	}
	return config.PolicyKeyPrefix + property + prefixMark + prefix
}

// ParseSetting returns the rule that a cluster setting holds.
func ParseSetting(key, value string) (Rule, error) {
	property, prefix, _ := strings.Cut(strings.TrimPrefix(key, config.PolicyKeyPrefix), prefixMark)
	if Key(prefix, property) != key {
		return Rule{}, fmt.Errorf("%s is not the key of a rule; write %s", key, Key("PREFIX", "PROPERTY"))
	}
	return Parse(prefix, property, value)
}

// Key returns the cluster setting that holds r. Its value is r.Allowed.
func (r Rule) Key() string { return Key(r.Prefix, r.Property) }

// Scope describes the topics with a prefix, for messages.
func Scope(prefix string) string {
	if prefix == "" {
		return "all topics"
	}
	return "prefix '" + prefix + "'"
}

func (r Rule) isSetting() bool {
	return r.Property != Replicas && r.Property != Partitions && r.Property != TotalPartitions
}

func (r Rule) isNumeric() bool {
	return slices.Contains([]kmsg.ConfigType{config.Int, config.Short, config.Long, config.Double}, r.key.Type)
}

// unlimitedIfNegative has the settings for which Kafka takes a negative value as no limit.
var unlimitedIfNegative = []string{"retention.ms", "retention.bytes", "local.retention.ms", "local.retention.bytes"}

// number returns the magnitude of a canonical value.
func (r Rule) number(value string) float64 {
	n, err := strconv.ParseFloat(value, 64)
	if err != nil || math.IsNaN(n) || n < 0 && slices.Contains(unlimitedIfNegative, r.Property) {
		return math.Inf(1)
	}
	return n
}

// allows reports whether a canonical value satisfies the rule, or violates it no more than one of
// the tolerated values does.
func (r Rule) allows(value string, tolerated ...string) bool {
	if r.Allowed == rangeMark {
		return true
	}
	if !r.isNumeric() {
		// An empty list has one empty item, which no rule allows: no cleanup.policy keeps all.
		allowed := strings.Split(strings.Join(append([]string{r.Allowed}, tolerated...), ","), ",")
		return !slices.ContainsFunc(strings.Split(value, ","), func(item string) bool { return !slices.Contains(allowed, item) })
	}
	low, high := r.min, r.max
	for _, text := range tolerated {
		low, high = min(low, r.number(text)), max(high, r.number(text))
	}
	return low <= r.number(value) && r.number(value) <= high
}

// covers reports whether r allows all that another rule for the same property does.
func (r Rule) covers(other Rule) bool {
	if r.isNumeric() {
		return r.min <= other.min && other.max <= r.max
	}
	return r.allows(other.Allowed)
}

// inWords returns r.Allowed for a reader who does not know the syntax.
func (r Rule) inWords() string {
	switch low, high, isRange := strings.Cut(r.ForPeople(), rangeMark); {
	case !isRange:
		return "only " + strings.ReplaceAll(low, ",", " or ")
	case low == "":
		return "at most " + high
	case high == "":
		return "at least " + low
	default:
		return low + " to " + high
	}
}

// ForPeople returns r.Allowed with units for times and sizes. [Parse] reads that back.
func (r Rule) ForPeople() string {
	bounds := strings.Split(r.Allowed, rangeMark)
	for i, bound := range bounds {
		if bound != "" && r.isNumeric() {
			bounds[i] = r.key.ForPeople(bound)
		}
	}
	return strings.Join(bounds, rangeMark)
}
