// Package clicks makes the realistic records of the benchmarks.
package clicks

import (
	"fmt"
	"math/rand/v2"
	"strconv"
)

// An event is a click in a shop, of about 500 bytes as JSON. These are its fields.
var (
	NumberFields = [...]string{"id", "time", "user_id", "item_id", "price", "duration_ms", "status"}
	TextFields   = [...]string{"event_id", "session", "type", "country", "device", "ip", "url", "referrer", "agent", "query"}
)

// JSON returns the nth event with its first texts.
func JSON(n int64, withTexts int) []byte {
	numbers, texts := Event(n, withTexts)
	b := make([]byte, 0, 32+52*withTexts)
	for i, number := range numbers {
		b = strconv.AppendInt(append(b, `,"`+NumberFields[i]+`":`...), number, 10)
	}
	for i, text := range texts { // none needs escaping
		b = append(append(append(b, `,"`+TextFields[i]+`":"`...), text...), '"')
	}
	b[0] = '{'
	return append(b, '}')
}

// Event returns the numbers of the nth event, and its first texts.
func Event(n int64, texts int) ([len(NumberFields)]int64, []string) {
	r := rand.New(rand.NewPCG(1, uint64(n)))
	user, item := r.Int64N(1e6), r.Int64N(1e5)
	numbers := [...]int64{n, 1_800_000_000_000 + 3*n, user, item, r.Int64N(50_000), r.Int64N(3000), 200 + r.Int64N(20)/19*204}
	id := strconv.FormatUint(r.Uint64(), 16) + strconv.FormatUint(r.Uint64(), 16)
	if texts == 1 {
		return numbers, []string{id}
	}
	pick := func(s ...string) string { return s[r.IntN(len(s))] }
	word := func() string { return strconv.FormatUint(rand.NewPCG(2, r.Uint64N(2000)).Uint64()>>34, 36) }
	return numbers, []string{
		id, strconv.FormatUint(uint64(user)*0x9e3779b97f4a7c15, 16),
		pick("view", "view", "click", "search", "cart", "order"), pick("CN", "US", "DE", "BR", "IN", "JP"), pick("ios", "android", "web"),
		fmt.Sprintf("10.%d.%d.%d", user>>16, user>>8&255, user&255),
		fmt.Sprintf("https://shop.example/items/%d?from=%s", item, word()),
		"https://" + pick("search", "feed", "mail") + ".example/" + word(),
		fmt.Sprintf("Mozilla/5.0 (%s) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/%d.0.0.0 Safari/537.36",
			pick("Linux; Android 15", "Windows NT 10.0; Win64; x64", "Macintosh"), 140+r.IntN(16)),
		word() + " " + word() + " " + word() + " " + word(),
	}[:texts]
}
