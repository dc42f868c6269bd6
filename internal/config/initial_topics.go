package config

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The keys that name what a broker adds to its cluster before it reports ready.
const (
	InitialTopicsKey = "ottla.initial.topics"
	InitialDirKey    = "ottla.initial.dir"
)

// The variables of wurstmeister's image that set ottla.initial.topics.
const createTopicsVariable, separatorVariable = "KAFKA_CREATE_TOPICS", "KAFKA_CREATE_TOPICS_SEPARATOR"

// An InitialTopic is an entry of ottla.initial.topics.
type InitialTopic struct {
	Name                 string
	Partitions, Replicas int    // at least 1
	CleanupPolicy        string // empty for the cluster's default
}

// InitialTopics returns the topics of ottla.initial.topics, each once.
func (c *Config) InitialTopics() []InitialTopic {
	topics, _ := parseInitialTopics(c.String(InitialTopicsKey)) // the key's rule has accepted it
	return topics
}

// initialTopicList is the rule of ottla.initial.topics.
type initialTopicList struct{}

func (initialTopicList) check(_ *Key, v value) error {
	_, err := parseInitialTopics(v.text)
	return err
}

func (initialTopicList) String() string { return "a list of NAME:PARTITIONS:REPLICAS[:CLEANUP_POLICY]" }

// withCommas replaces the separators in the value of KAFKA_CREATE_TOPICS. As in the shell's IFS,
// each character is one. People write a line break as $'\n', and not every shell expands that.
func withCommas(topics, separators string) string {
	separators = strings.ReplaceAll(separators, `\n`, "\n")
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune(separators, r) {
			return ','
		}
		return r
	}, topics)
}

func isCleanupPolicy(word string) bool { return word == "compact" || word == "delete" }

// parseInitialTopics parses entries that commas or line breaks separate. Quotes around them are
// dropped: Compose's list syntax and Docker's --env-file leave them in the value.
func parseInitialTopics(text string) ([]InitialTopic, error) {
	var entries []string
	for entry := range strings.FieldsFuncSeq(strings.Trim(text, `"'`), func(r rune) bool { return r == ',' || r == '\n' }) {
		switch entry = strings.TrimSpace(entry); {
		case entry == "":
		case isCleanupPolicy(entry) && len(entries) > 0 && strings.Count(entries[len(entries)-1], ":") == 3:
			entries[len(entries)-1] += "," + entry // the second half of compact,delete
		default:
			entries = append(entries, entry)
		}
	}
	var topics []InitialTopic
	for _, entry := range entries {
		t, err := parseInitialTopic(entry)
		if err != nil {
			return nil, itemError{entry, err}
		}
		switch i := slices.IndexFunc(topics, func(o InitialTopic) bool { return o.Name == t.Name }); {
		case i < 0:
			topics = append(topics, t)
		case topics[i] != t:
			return nil, itemError{entry, fmt.Errorf("topic %s is listed twice, with different values; remove one", t.Name)}
		}
	}
	return topics, nil
}

func parseInitialTopic(entry string) (InitialTopic, error) {
	fields := strings.Split(entry, ":")
	for i := range fields {
		fields[i] = strings.TrimSpace(fields[i])
	}
	if len(fields) < 3 || len(fields) > 4 || fields[0] == "" {
		return InitialTopic{}, errors.New("a topic needs three or four fields, and a comma before the next, as in orders:6:1,prices:1:1:compact")
	}
	partitions, err := strconv.ParseInt(fields[1], 10, 32)
	if err != nil || partitions < 1 {
		return InitialTopic{}, fmt.Errorf("the partitions must be a number of at least 1, not %q", fields[1])
	}
	replicas, err := strconv.ParseInt(fields[2], 10, 16)
	if err != nil || replicas < 1 {
		return InitialTopic{}, fmt.Errorf("the replicas must be a number of at least 1, not %q", fields[2])
	}
	t := InitialTopic{Name: fields[0], Partitions: int(partitions), Replicas: int(replicas)}
	if len(fields) == 3 || fields[3] == "" {
		return t, nil
	}
	for policy := range strings.SplitSeq(fields[3], ",") {
		if !isCleanupPolicy(policy) {
			return InitialTopic{}, fmt.Errorf("the cleanup policy must be compact, delete or both, not %q; declare other settings in a file of %s", policy, InitialDirKey)
		}
	}
	t.CleanupPolicy = fields[3]
	return t, nil
}
