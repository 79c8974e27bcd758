package admin

import (
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/pgherd/pgherd/admin/internal/ownwords"
)

// A bug report is for strangers. Every text in its tables passes through a reportFilter, unless its column is declared
// here to hold only names and settings. A new column is therefore safe until it is added to this list.
var nameColumns = []string{
	"database", "databases", "username", "usename", "user", "force_user", "name", "member", "zone", "version", "id", "sqlstate",
	"host", "hostname", "address", "client", "client_addr", "wait_event_type", "wait_event", "setting", "default", "pending_setting",
}

// reportFilter removes from the texts of one cluster whatever pgherd has not composed from safe parts.
type reportFilter struct {
	words ownwords.Filter
	// accepted has the normalized statements whose words are known to be names. In one that has never succeeded, a
	// constant may lack its quotes or have the wrong ones. Commands such as SET accept constants without quotes.
	accepted map[string]bool
}

var singleSelectOrDML = regexp.MustCompile(`^\(*(select|with|insert|update|delete|merge|table)\b[^;]*;?$`)

// statementsTimeout keeps an event loop that hangs from holding up all tables.
const statementsTimeout = 5 * time.Second

func newReportFilter(ctx context.Context, d Deps) reportFilter {
	f := reportFilter{ownwords.Filter{}, map[string]bool{}}
	for _, s := range d.Config().Settings() {
		f.words.Allow(s.Key + " " + s.Redacted())
	}
	for _, n := range d.Topology.Current().Nodes {
		f.words.Allow(n.Host)
	}
	ctx, cancel := context.WithTimeout(ctx, statementsTimeout)
	defer cancel()
	statements, _ := d.Traffic.Statements(ctx) // Without them, more words are masked.
	for _, s := range statements {
		f.words.Allow(s.Database + " " + s.User + " " + s.ID)
		if s.Times.Count > s.Errors && singleSelectOrDML.MatchString(s.Text) {
			f.accepted[s.Text] = true
			f.words.Allow(s.Text)
		}
	}
	return f
}

// apply returns a value of a text column as the report may have it.
func (f reportFilter) apply(column, text string) string {
	if slices.Contains(nameColumns, column) || f.accepted[text] {
		return text
	}
	return f.words.Apply(withoutErrorMessage(withoutOutput(text)))
}
