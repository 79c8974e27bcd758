package admin

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// ownCode matches the SQLSTATE that pgherd gives its own errors.
const ownCode = `(?: \(SQLSTATE \w{5}\))?`

// knownCauses recognizes the errors that many checks meet at once. It works on text, because findings also
// come from the fleet's leader and from the nodes' recorded states. A cause without a sentence keeps the
// node's own words, and its first group identifies it.
var knownCauses = []struct {
	pattern        *regexp.Regexp
	sentence, hint string
}{
	{regexp.MustCompile(`(?:failed to connect to .*)?(?:hostname resolving error: )?(?:dial tcp: )?lookup ([^\s:]+)(?: on \S+)?: [^;()]*[^;() ]` + ownCode),
		"the host name $1 cannot be resolved", "check the name, and DNS on pgherd's host; connections that are open keep working"},
	{regexp.MustCompile(`(?:failed to connect to .*)?(?:\S+ \(\S+\): )?(?:dial error: )?(?:timeout: )?dial tcp (\S+): (?:connect: )?([^;()]*[^;() ])` + ownCode),
		"$1 cannot be reached ($2)", "check that PostgreSQL listens there, and the network and firewall in between"},
	{regexp.MustCompile(`(?:\S+ \(\S+\): )?(?:tls error: |failed to write startup message: )*tls: failed to verify certificate: x509: ([^;()]*[^;() ])` + ownCode),
		"the node's TLS certificate is not accepted ($1)", "check the node's certificate, and tls.server in the configuration"},
	{pattern: regexp.MustCompile(`([^:(]+ \(SQLSTATE \w{5}\))`)},
}

// groupByCause says each known cause in plain words, and merges the warnings and outages that share one into
// the gravest of them. CHECK keeps the rows that say which nodes are out of service.
func groupByCause(all []finding) []finding {
	groups := map[string][]*finding{}
	for i := range all {
		if cause := all[i].explain(); cause != "" && all[i].severity >= severityWarning {
			groups[cause] = append(groups[cause], &all[i])
		}
	}
	for _, group := range groups {
		first := slices.MaxFunc(group, func(a, b *finding) int { return cmp.Compare(a.severity, b.severity) })
		var others []string
		for _, f := range group {
			if f == first {
				continue
			}
			repeated := f.subject == first.subject || slices.Contains(others, f.subject)
			if !repeated {
				others = append(others, f.subject)
			}
			f.severity, first.members = severityNone, slices.Concat(first.members, f.members)
			if f.result == "warning" || (repeated && f.result == notChecked) {
				f.result = ""
			}
		}
		first.problem += withPrefix("; the same cause affects: ", strings.Join(others, ", "))
	}
	return all
}

// explain rewrites a known cause in the finding, and returns what identifies that cause, or "".
func (f *finding) explain() string {
	own := withoutOutput(f.problem) // What a shell command has printed is secret, and is not about pgherd's connections.
	for i, c := range knownCauses {
		match := c.pattern.FindStringSubmatch(own)
		switch {
		case match == nil:
			continue
		case c.sentence == "":
			return strings.TrimSpace(match[1])
		case mayQuoteData(own) && !strings.Contains(own, "(SQLSTATE 08"): // The match is a part of the data.
			continue
		}
		sentence := c.pattern.ReplaceAllString(match[0], c.sentence)
		if f.result == "failed" || f.severity < severityWarning { // The rest of the finding says more than the cause.
			f.problem = strings.Replace(f.problem, match[0], sentence, 1)
		} else {
			f.problem = sentence + ", so pgherd cannot open new connections"
		}
		if f.command == "" {
			f.hint = c.hint
		}
		if i == 0 {
			return "DNS" // One failure of DNS affects the names of all nodes.
		}
		return sentence
	}
	return ""
}
