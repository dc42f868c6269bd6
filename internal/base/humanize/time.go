package humanize

import "regexp"

// looseTime matches a date and a time of day, with or without an offset.
var looseTime = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d(?:\.\d+)?)(?: ?(Z|[+-]\d\d)(?::?(\d\d))?)?$`)

// StandardTime rewrites a time as databases, Python and Java print it to the syntax of RFC 3339. A
// space may stand for the T, and the offset may lack its colon or its minutes. A time without an
// offset gets none. Any other text is returned as it is.
func StandardTime(text string) string {
	parts := looseTime.FindStringSubmatch(text)
	if parts == nil {
		return text
	}
	local, hours, minutes := parts[1]+"T"+parts[2], parts[3], parts[4]
	switch {
	case minutes != "":
		return local + hours + ":" + minutes
	case hours == "" || hours == "Z":
		return local + hours
	}
	return local + hours + ":00"
}
