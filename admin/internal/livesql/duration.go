package livesql

import (
	"regexp"
	"strings"
	"time"
	"unicode"
)

// maxDuration is the longest duration that ParseDuration accepts, which is ten years.
const maxDuration = 10 * 366 * 24 * time.Hour

// ParseDuration parses a positive interval with units, such as "10min", "1h30min" or "2 days". A month has
// 30 days.
func ParseDuration(text string) (d time.Duration, ok bool) {
	var failed error
	defer recoverError(&failed) // After an error, ok is still false.
	if !strings.ContainsFunc(text, func(r rune) bool { return unicode.IsLetter(r) || r == ':' }) {
		return 0, false
	}
	i := parseInterval(regexp.MustCompile(`([a-zA-Z])(\d)`).ReplaceAllString(text, "$1 $2"))
	micros := i.totalMicros()
	if micros <= 0 || micros > maxDuration.Microseconds() {
		return 0, false
	}
	return time.Duration(micros) * time.Microsecond, true
}
