package query

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf16"

	"ottla/internal/record"
)

func admits(t *testing.T, q Query, r record.Record) bool {
	t.Helper()
	f, err := newFilter(&q)
	if err != nil {
		t.Fatal(err)
	}
	return f.admits(&r, 0)
}

func TestFields(t *testing.T) {
	deep := strings.Repeat("[", 20_000) + strings.Repeat("]", 20_000)
	r := record.Record{Key: []byte(`{"id":5}`), Value: []byte(` {"deep":` + deep + `, "id": 9007199254740993, "buyer":{"id":7,"city":"K\u00f6ln"}, "a.b":true, "a":{"b":null},
		"items":[{"n":1},{"n":2}], "q":"x=y", "e":"", "first name":"Tom and Jerry", "day":"2027-01-05", "price":"7.50", "t\u0079pe":"paid", "s":"}\"]", "$ref":1, "last":-2.5}`)}
	for want, conditions := range map[bool][]string{
		true: {"id=9007199254740993", "buyer.id=7", " buyer.id = 7 ", "buyer.city=Köln", "buyer", `["a.b"]=true`, "a.b=null", "e=", "q=x=y", `q="x=y"`,
			"items[1].n=2", "items[*].n=2", "type==paid", "$.type=paid", "type!=open", "buyer.id>1", "buyer.id>=7", "buyer.id<10", "last<=-2.5", "last<0",
			"id>9007199254740992", "id<9007199254740994", "price>7.4", "day>2027-01", `day<"2028"`, "buyer.city contains KÖ", "buyer contains köln", "$ contains köln",
			"first name=Tom and Jerry", "type=paid and buyer.id>1", `type="paid" && buyer`, "$key.id=5", `$key contains "id"`, `s=}"]`, "$ref=1", `buyer.id!="7"`,
			`buyer.id>1 and ["buyer"]`, `type=paid and ["first name"]=Tom and Jerry`, `first name="Tom and Jerry"`, "type!=black and white film"},
		false: {"id=9007199254740992", "id=7", "buyer.city=köln", "seller", "buyer.id.x", "a.b=true", "a.b=", "items[0].n=2", "items[2]", "buyer[0]", "deep[1]",
			"type!=paid", "seller!=x", "buyer.id>7", "buyer.id<7", "id>9007199254740993", "type>1", "buyer>a", "price=7.5", `buyer.id="7"`, "type contains x",
			"type=paid and buyer.id>7", "$key.id=7", "n=1", `buyer.id>1 and ["seller"]`, `type="paid and buyer"`, `["x and y"]=1`},
	} {
		for _, c := range conditions {
			if admits(t, Query{Fields: []string{c}}, r) != want {
				t.Errorf("%s is not %t", c, want)
			}
			if admits(t, Query{Fields: []string{c}}, record.Record{}) {
				t.Errorf("%s holds for a tombstone without a key", c)
			}
		}
	}
}

func TestBadConditionsAreRefused(t *testing.T) {
	for _, c := range []string{"=1", "a..b", "a[", "a[x]", "a[-1]", `["\x"]`, "a.", `"a"`, " ", "a~b", "!a", "a=>1", "a<>1", "a===1", "a=~x", "a>", "a contains", "a is paid",
		"a='x'", `a="x`, `a="x" y`, "a=1 or b=2", "a=1 || b=2", "a.*.b=1", "a[0]b", "len(a)>1", strings.Repeat("[*]", maxSteps+1)} {
		if err := (&Query{Fields: []string{c}}).Check(); err == nil || !strings.Contains(err.Error(), "write it like") {
			t.Errorf("%s: %v", c, err)
		}
	}
	for _, c := range []string{"=1", "a~b", "a: b", "!a"} {
		if (&Query{Headers: []string{c}}).Check() == nil {
			t.Errorf("the header filter %s is accepted", c)
		}
	}
}

// TestAmbiguousConditionsAreRefused: taken as one value or one name, each would match nothing.
func TestAmbiguousConditionsAreRefused(t *testing.T) {
	for _, c := range []string{"total>100 and coupon", "type=paid and first name=Tom", "type=paid and First Name contains Tom", "type=paid and coupon", "id=7 AND Coupon",
		"day>2027-01 and Coupon", "type=paid && Coupon", "type=paid and coupon and total>1", "name=Tom and Jerry and coupon", "city=Berlin or Paris", "a=1 and", "coupon and total>100"} {
		for _, q := range []Query{{Fields: []string{c}}, {Headers: []string{c}}} {
			if err := q.Check(); err == nil || !strings.Contains(err.Error(), "in double quotes") {
				t.Errorf("%s: %v", q.Flags(), err)
			}
		}
	}
}

func TestKeysTextsAndHeaders(t *testing.T) {
	r := record.Record{Key: []byte{0, 0, 0, 42}, Value: []byte(`{"city":"M\u00fcnchen","url":"a\/b","log":"{\"to\":\"Z\\u00fcrich\"}","face":"\ud83d\ude00"}`),
		Headers: []record.RecordHeader{{Key: []byte("trace.id"), Value: []byte("Abc")}, {Key: []byte("try"), Value: []byte("2")}, {Key: []byte("try"), Value: []byte("10")}, {Key: []byte("raw"), Value: []byte{0xff, 1}}}}
	for want, queries := range map[bool][]Query{
		true: {{}, {Keys: []string{"x", "00 00 00 2a"}}, {Keys: []string{"\x00\x00\x00*"}}, {Texts: []string{"München", "a/b", "Zürich", "😀", `M\u00fc`, "trace", "Abc", "00 2a"}},
			{Texts: []string{"MÜNCHEN"}, IgnoreCase: true}, {Fields: []string{ValueContains(`"CITY":"mü`)}},
			{Headers: []string{"trace.id=Abc", "try>9 and try<3", "raw=ff 01", "raw", "trace.id contains aB", `"try"!=2`, `try>9 and "raw"`}}},
		false: {{Keys: []string{"*"}}, {Keys: []string{"42"}}, {Texts: []string{"München", "Berlin"}}, {Texts: []string{"münchen"}}, {Fields: []string{ValueContains("trace")}},
			{Headers: []string{"trace"}}, {Headers: []string{"try>10"}}, {Headers: []string{"other!=1"}}, {Keys: []string{"00 00 00 2a"}, Headers: []string{"try=3"}}},
	} {
		for _, q := range queries {
			if admits(t, q, r) != want {
				t.Errorf("%s is not %t", q.Flags(), want)
			}
		}
	}
}

// TestEscapesHideNoMatch writes names and strings with random escapes. Each cut of the text must
// also be survived.
func TestEscapesHideNoMatch(t *testing.T) {
	random, alphabet := rand.New(rand.NewPCG(1, 2)), []rune("aZ09 \"\\/\n{}[],:üß€😀")
	word := func() (plain, written string) {
		for range 1 + random.IntN(12) {
			r := alphabet[random.IntN(len(alphabet))]
			short, _ := json.Marshal(string(r))
			if plain += string(r); random.IntN(3) > 0 {
				written += string(short[1 : len(short)-1])
				continue
			}
			for _, unit := range utf16.Encode([]rune{r}) {
				written += fmt.Sprintf(`\u%04X`, unit)
			}
		}
		return plain, written
	}
	quoted := func(s string) string { return strings.TrimPrefix(ValueContains(s), "$ contains ") }
	for range 1000 {
		name, writtenName := word()
		text, writtenText := word()
		_, noise := word()
		value := fmt.Appendf(nil, `{"-":["%s",{"%s":1}],"%s" : "%s"}`, noise, writtenName, writtenName, writtenText)
		path := "[" + quoted(name) + "]"
		q := Query{Fields: []string{path + "=" + quoted(text), path + " contains " + quoted(strings.ToUpper(text)), path + "!=" + quoted(text+"x")}, Texts: []string{text}}
		f, err := newFilter(&q)
		if err != nil || !json.Valid(value) || !f.admits(&record.Record{Value: value}, 0) {
			t.Fatalf("%s does not match %s: %v", q.Flags(), value, err)
		}
		for n := range value {
			f.fields[2].holdsInJSON(value[:n])
		}
	}
}
