package crash

import (
	"regexp"
	"runtime/pprof"
	"strings"
)

var (
	// harmless matches the lines of a trace that only the Go runtime has written.
	harmless = regexp.MustCompile(`^(goroutine \d+ [^\[]*\[[\w ,.()]+\]:|\t\S+\.(go|s|c):\d+.*|created by \S+( in goroutine \d+)?|` +
		`\t?panic: runtime error: .*|fatal error: .*|\[signal SIG.*|SIG[A-Z]+: .*|signal arrived during cgo execution|runtime stack:|\.\.\.\d+ frames elided\.\.\.|)$`)
	// call matches a function with its arguments, which may be parts of a key.
	call = regexp.MustCompile(`^([\w./*()\[\]%-]+)\((?:0x[0-9a-f]+|[{}, ._?])*\)$`)
)

// Scrub removes from a Go stack trace whatever may hold a user's data: the arguments, the registers, and the messages
// of panics other than the runtime's own.
func Scrub(trace string) string {
	var out strings.Builder
	for line := range strings.Lines(trace) {
		line = strings.TrimSuffix(line, "\n")
		switch m := call.FindStringSubmatch(line); {
		case harmless.MatchString(line):
			out.WriteString(line + "\n")
		case m != nil:
			out.WriteString(m[1] + "(...)\n")
		case strings.HasPrefix(strings.TrimSpace(line), "panic: "):
			out.WriteString("panic: (the message is only in the log)\n")
		}
	}
	return out.String()
}

// Stacks returns the stacks of all goroutines.
func Stacks() string {
	var all strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&all, 2) // A Builder does not fail.
	return Scrub(all.String())
}
