package pool

import (
	"fmt"

	"github.com/pgherd/pgherd/internal/wire"
)

// madeQuery asks for what the login has set by itself: SET in connect_query, and set_config in event
// triggers (PostgreSQL 17). An application's own parameters are in no list, but in what set them.
const madeQuery = `WITH source AS (SELECT p.prosrc AS text FROM pg_catalog.pg_event_trigger e, pg_catalog.pg_proc p
  WHERE e.evtevent = 'login' AND e.evtenabled <> 'D' AND p.oid = e.evtfoid UNION ALL SELECT %s)
SELECT name, pg_catalog.current_setting(name) FROM pg_catalog.pg_settings WHERE source = 'session'
  AND name NOT IN ('transaction_isolation', 'transaction_read_only', 'transaction_deferrable')
 UNION SELECT 'role', pg_catalog.current_setting('role') WHERE pg_catalog.current_setting('role') <> 'none'
 UNION SELECT pg_catalog.lower(w[1]), pg_catalog.current_setting(w[1], true)
  FROM source, pg_catalog.regexp_matches(text, '[[:alpha:]_][[:alnum:]_$]*[.][[:alpha:]_][[:alnum:]_$]*', 'g') w
  WHERE pg_catalog.current_setting(w[1], true) <> ''`

func (h *handshake) askMade() error {
	made := map[string]string{}
	err := h.askAgain(fmt.Sprintf(madeQuery, Literal(h.as.Query)), func(body []byte) {
		name, value := nameAndValue(body)
		made[name] = value
	})
	if told, ok := err.(*wire.Error); ok && told.Code == "42501" { // as in askGiven
		err = nil
	}
	if given, _ := h.out.given.Lookup(Role); given == made[Role] {
		delete(made, Role)
	}
	h.out.made = NewSettings(made)
	return err
}
