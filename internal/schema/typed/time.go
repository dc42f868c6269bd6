package typed

import "time"

const (
	microsPerSecond = 1_000_000
	secondsPerDay   = 24 * 60 * 60
)

// Days returns the days since 1970 of a date, if the calendar has that date.
func Days(year, month, day int64) (int64, bool) {
	if year < 0 || year > 9999 || month < 1 || month > 12 || day < 1 || day > 31 {
		return 0, false
	}
	t := time.Date(int(year), time.Month(month), int(day), 0, 0, 0, 0, time.UTC)
	return t.Unix() / secondsPerDay, day <= 28 || t.Day() == int(day)
}

// ParseDate returns the days since 1970 of a text such as 2026-12-24.
func ParseDate(text []byte) (int64, bool) {
	s := timeScanner{rest: text}
	days := s.date()
	s.accept('Z') // Debezium's IsoDate has it
	return days, s.done()
}

// ParseTimestamp returns the microseconds since 1970 of a time in RFC 3339.
// A space may stand for the T, and the offset may lack its colon or minutes. A
// time without an offset is in UTC. Digits beyond microseconds are dropped.
//
// Package time needs a layout for each of these forms, and allocates for some offsets.
func ParseTimestamp(text []byte) (int64, bool) {
	s := timeScanner{rest: text}
	seconds := s.date() * secondsPerDay
	s.require(s.accept('T') || s.accept(' ') || s.accept('t'))
	seconds += s.number(2, 23) * 3600
	s.require(s.accept(':'))
	seconds += s.number(2, 59) * 60
	if s.accept(':') { // Java prints no seconds if they are zero
		seconds += s.number(2, 60)
	}
	micros := s.fraction()
	seconds -= s.offset()
	return seconds*microsPerSecond + micros, s.done()
}

// A timeScanner reads the parts of a time. After a failure its results mean nothing.
type timeScanner struct {
	rest   []byte
	failed bool
}

func (s *timeScanner) require(ok bool) { s.failed = s.failed || !ok }
func (s *timeScanner) done() bool      { return !s.failed && len(s.rest) == 0 }

func (s *timeScanner) accept(c byte) bool {
	if len(s.rest) == 0 || s.rest[0] != c {
		return false
	}
	s.rest = s.rest[1:]
	return true
}

func (s *timeScanner) number(width int, most int64) (n int64) {
	digits, _ := cutDigits(s.rest[:min(width, len(s.rest))])
	for _, c := range digits {
		n = n*10 + int64(c-'0')
	}
	s.rest = s.rest[len(digits):]
	s.require(len(digits) == width && n <= most)
	return n
}

func (s *timeScanner) date() int64 {
	year := s.number(4, 9999)
	s.require(s.accept('-'))
	month := s.number(2, 12)
	s.require(s.accept('-'))
	days, ok := Days(year, month, s.number(2, 31))
	s.require(ok)
	return days
}

func (s *timeScanner) fraction() (micros int64) {
	if !s.accept('.') {
		return 0
	}
	var digits []byte
	digits, s.rest = cutDigits(s.rest)
	s.require(len(digits) > 0)
	for i := range 6 {
		if micros *= 10; i < len(digits) {
			micros += int64(digits[i] - '0')
		}
	}
	return micros
}

// offset returns the seconds east of UTC.
func (s *timeScanner) offset() int64 {
	if len(s.rest) == 0 || s.accept('Z') || s.accept('z') {
		return 0
	}
	west := s.accept('-')
	s.require(west || s.accept('+'))
	seconds := s.number(2, 23) * 3600
	if s.accept(':') || len(s.rest) > 0 {
		seconds += s.number(2, 59) * 60
	}
	if west {
		return -seconds
	}
	return seconds
}
