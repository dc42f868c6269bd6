package admin

import (
	"cmp"
	"context"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/humanize"
	"ottla/internal/config"
	"ottla/internal/protocol"
)

// A Quota is one limit of one entity.
type Quota struct {
	User     string  `json:"user,omitempty" doc:"* is the default for all users"`
	ClientID string  `json:"client_id,omitempty" doc:"* is the default for all"`
	Address  string  `json:"ip,omitempty" doc:"* is the default for all"`
	Key      string  `json:"key" doc:"producer_byte_rate, consumer_byte_rate, request_percentage, controller_mutation_rate or connection_creation_rate"`
	Value    float64 `json:"value"`
}

// entity returns whom the quota is for.
func (q *Quota) entity() (e kadm.ClientQuotaEntity) {
	for _, c := range []kadm.ClientQuotaEntityComponent{{Type: "user", Name: &q.User}, {Type: "client-id", Name: &q.ClientID}, {Type: "ip", Name: &q.Address}} {
		switch *c.Name {
		case "":
			continue
		case "*":
			c.Name = nil
		}
		e = append(e, c)
	}
	return e
}

// Quotas returns all quotas, sorted by whom they are for.
func (c *Cluster) Quotas(ctx context.Context) ([]Quota, error) {
	all, err := c.admin.DescribeClientQuotas(ctx, false, nil)
	if err != nil {
		return nil, Failed("list the quotas", err, "", "")
	}
	var rows []Quota
	for _, d := range all {
		for _, v := range d.Values {
			q := Quota{Key: v.Key, Value: v.Value}
			for _, c := range d.Entity {
				name := "*"
				if c.Name != nil {
					name = *c.Name
				}
				*map[string]*string{"user": &q.User, "client-id": &q.ClientID, "ip": &q.Address}[c.Type] = name
			}
			rows = append(rows, q)
		}
	}
	slices.SortFunc(rows, compareQuotas)
	return rows, nil
}

func compareQuotas(a, b Quota) int {
	return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Address, b.Address), cmp.Compare(a.Key, b.Key))
}

// SortQuotas returns the quotas of [Rules] in the order of [Cluster.Quotas].
func SortQuotas(quotas []protocol.Quota) []Quota {
	rows := []Quota{}
	for _, q := range quotas {
		rows = append(rows, Quota(q))
	}
	slices.SortFunc(rows, compareQuotas)
	return rows
}

// Limit returns the quota's value with its unit, exactly. [ParseLimit] reads that back.
func (q Quota) Limit() string {
	number := strconv.FormatFloat(q.Value, 'f', -1, 64)
	switch bytes := int64(q.Value); {
	case q.Key == "request_percentage":
		return number + " %"
	case strings.HasSuffix(q.Key, "_byte_rate") && float64(bytes) == q.Value:
		return humanize.ExactRate(bytes)
	}
	return number + "/s"
}

// AlterQuotas sets and ends limits of the entity that whose names; its key and value are ignored.
// With dryRun the cluster only checks that.
func (c *Cluster) AlterQuotas(ctx context.Context, whose Quota, ops []kadm.AlterClientQuotaOp, dryRun bool) error {
	alter := c.admin.AlterClientQuotas
	if dryRun {
		alter = c.admin.ValidateAlterClientQuotas
	}
	answers, err := alter(ctx, []kadm.AlterClientQuotaEntry{{Entity: whose.entity(), Ops: ops}})
	if err != nil {
		return Failed("change the quota of "+whose.Whose(), err, "", "")
	}
	for _, r := range answers {
		if r.Err != nil {
			return Failed("change the quota of "+whose.Whose(), r.Err, r.ErrMessage, "ottla quota set --help lists the quota keys")
		}
	}
	return nil
}

// ParseLimit reads the value of a quota with a key: a number, which may have the key's unit. The
// error says how to write it.
func ParseLimit(key, text string) (float64, error) {
	unit, parse, example := "/s", ParseCount, "a number for each second, such as 50"
	switch {
	case key == "request_percentage":
		unit, example = "%", "a percentage of one thread's time, such as 50"
	case strings.HasSuffix(key, "_byte_rate"):
		parse, example = ParseRate, "bytes a second, such as 10MiB"
	}
	number := strings.TrimSpace(strings.TrimSuffix(text, unit))
	if n, err := strconv.ParseFloat(number, 64); err == nil && !math.IsNaN(n) && !math.IsInf(n, 0) {
		return n, nil
	}
	if n, err := parse(number); err == nil && !strings.EqualFold(number, "NaN") {
		return float64(n), nil
	}
	return 0, invalid("%s cannot be %q; write %s", key, text, example)
}

// ParseRate reads bytes a second: a size with a unit, such as 10MiB or 50 MB/s, or what
// [ParseCount] reads. So a bare M is a million here, unlike in a setting.
func ParseRate(text string) (int64, error) {
	if text = strings.TrimSuffix(text, "/s"); strings.HasSuffix(text, "B") || strings.HasSuffix(text, "i") {
		return config.ParseSize(text)
	}
	return ParseCount(text)
}

// thousands matches a number whose commas separate thousands, and are no decimal point.
var thousands = regexp.MustCompile(`^\d{1,3}(,\d{3})+(\.\d*)?$`)

// ParseCount reads 200000, 200,000, 200k, 5M or 1.5G, powers of ten.
func ParseCount(text string) (int64, error) {
	factor := 1.0
	for suffix, f := range map[string]float64{"k": 1e3, "K": 1e3, "M": 1e6, "G": 1e9} {
		if rest, ok := strings.CutSuffix(text, suffix); ok {
			text, factor = rest, f
		}
	}
	if thousands.MatchString(text) {
		text = strings.ReplaceAll(text, ",", "")
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || n*factor > 1e15 || n < 0 {
		return 0, strconv.ErrSyntax
	}
	return int64(n * factor), nil
}
