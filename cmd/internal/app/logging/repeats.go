package logging

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	repeatsPeriod   = time.Minute
	maxLinesPerKind = 10 // This many different lines of one kind are logged in a period.
)

// suppressedMessage is the message of the log line that counts suppressed lines.
const suppressedMessage = "more lines like this were left out"

// repeatFilter keeps clients from filling the log. A warning about a client, such as a refused login,
// is logged once. Its repetitions are counted, and the count is logged after a minute. Warnings about
// nodes and about pgherd itself are never suppressed.
type repeatFilter struct {
	log hclog.Logger // log must be set before the first line.

	mu    sync.Mutex
	kinds map[string]*repeatedLines // kinds is nil between periods.
}

// repeatedLines has the lines of the current period that share a message and an SQLSTATE.
type repeatedLines struct {
	logged     []string
	suppressed int
}

// exclude implements hclog.LoggerOptions.Exclude.
func (r *repeatFilter) exclude(level hclog.Level, message string, fields ...any) bool {
	if level < hclog.Warn {
		return false
	}
	kind, line, aboutClient := classifyLine(message, fields)
	if !aboutClient {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.kinds == nil {
		r.kinds = map[string]*repeatedLines{}
		time.AfterFunc(repeatsPeriod, r.logSummary)
	}
	if r.kinds[kind] == nil {
		r.kinds[kind] = &repeatedLines{}
	}
	k := r.kinds[kind]
	if len(k.logged) == maxLinesPerKind || slices.Contains(k.logged, line) {
		k.suppressed++
		return true
	}
	k.logged = append(k.logged, line)
	return false
}

// classifyLine returns the kind of a log line, and its fields without those that differ for each
// connection.
func classifyLine(message string, fields []any) (kind, line string, aboutClient bool) {
	kind = message
	for i := 0; i+1 < len(fields); i += 2 {
		key, value := fields[i], fmt.Sprint(fields[i+1])
		switch key {
		case "session":
			continue
		case "code":
			kind += " code=" + value
		case "client":
			if host, _, err := net.SplitHostPort(value); err == nil {
				value = host
			}
			aboutClient = true
		case "as": // This field marks a user lookup that a login has caused.
			aboutClient = true
		}
		line += fmt.Sprintf(" %v=%s", key, value)
	}
	return kind, line, aboutClient
}

// logSummary ends a period and logs how many lines of each kind were suppressed.
func (r *repeatFilter) logSummary() {
	r.mu.Lock()
	kinds := r.kinds
	r.kinds = nil
	r.mu.Unlock()
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		if n := kinds[kind].suppressed; n > 0 {
			r.log.Warn(suppressedMessage, "lines", n, "like", kind)
		}
	}
}
