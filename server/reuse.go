package server

import (
	"bytes"
	"encoding/binary"
	"regexp"
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// Many drivers send whatever has parameters as a statement without a name, which the server
// parses and plans each time, although it did so a moment before. Those that find a row by its key,
// and with pool.reuse_unnamed_statements all, have a name on the server, and whoever sends the same
// text there uses what is parsed already.
//
// That gives up what a Parse of its own would notice: tables that are others by now. So it
// ends after a while, and at once when DDL has come this way.

// parseUnnamed passes the Parse of an unnamed statement on, unless the server has parsed it
// lately, and remembers it for a Bind on another server.
func (u encoder) parseUnnamed(frame, body []byte, f *sqlparse.Facts) {
	s := u.session
	u.preparer().executable(f)
	before := u.preparer().setAside()
	s.statements.keep(body, f, s.server, s.settings.reported)
	e := expected{request: reqParse, facts: f, replaces: replacesUnnamed, replaced: before}
	name, known := u.preparer().reusable(body, f)
	switch {
	case known:
		e.request = localParse
	case name == "":
		u.request = append(u.request, frame...)
	default:
		u.request = appendParse(u.request, name, body)
		e.statement = name
	}
	s.statements.unnamed.reused = name != ""
	u.pipeline.expect(e)
}

// reusable gives the name that an unnamed statement has on the server, or is to get there; ""
// for none.
func (u preparer) reusable(body []byte, f *sqlparse.Facts) (name string, known bool) {
	age := u.reuseFor(body, f)
	if age == 0 || bytes.IndexByte(body, '$') < 0 || !u.mayReuse(f) { // without parameters it is likely to have other constants the next time
		return "", false
	}
	if name, known = u.parsed(body, age); known || momentary.Match(body) {
		return name, known
	}
	return u.nameUnnamed(body), false
}

// reuseFor is how old what the server has made of an unnamed statement may be.
//
// One that finds a row by its key has a single sensible plan, whatever the value. And outside of a
// transaction it can be sent again if its columns have changed. So nobody notices, and no one has to ask for it.
func (u preparer) reuseFor(body []byte, f *sqlparse.Facts) time.Duration {
	c := u.session.worker.srv.config()
	if c.ReuseUnnamed == 0 && c.ReuseLookups > 0 && c.MaxPrepared > 0 && f.Kind == sqlparse.Select && len(f.Lookup) > 0 && u.replay.whole() && u.session.movable() &&
		plainTypes(body) && u.session.catalogUser().catalog().FindsRow(f) {
		return c.ReuseLookups
	}
	return c.ReuseUnnamed
}

// plainTypes reports whether the parameters of a Parse message's body are of types that an index on
// a column of their kind can be searched for: none given, integers, text, varchar, uuid.
func plainTypes(body []byte) bool {
	_, types, _ := wire.CString(body)
	for types = types[min(2, len(types)):]; len(types) >= 4; types = types[4:] {
		switch binary.BigEndian.Uint32(types) {
		case 0, 20, 21, 23, 25, 1043, 2950:
		default:
			return false
		}
	}
	return true
}

// parsed is the name that a statement without one has on the server, if that has parsed it so
// long ago at most.
func (u preparer) parsed(body []byte, age time.Duration) (name string, known bool) {
	s := u.session
	return s.server.Statements.FindUnnamed(s.settings.current, body, s.worker.srv.reusableSince(s.now(), age))
}

// nameUnnamed gives it one for being parsed.
func (u preparer) nameUnnamed(body []byte) string {
	s := u.session
	name := s.server.Statements.NewName()
	u.add(name, s.server.Statements.Unnamed(s.settings.current, body), uint64(s.now()))
	return name
}

// reusedName is the name of the client's unnamed statement on the server; "" if it has none, or
// if others have needed the room.
func (u preparer) reusedName() string {
	s, n := u.session, &u.session.statements.unnamed
	if !n.reused || n.server != s.server {
		return ""
	}
	name, _ := s.server.Statements.FindUnnamed(s.settings.current, n.body, 0)
	return name
}

// momentary finds constants like 'today', which mean what they did when they were parsed.
var momentary = regexp.MustCompile(`(?i)['$][^'$]*\b(now|today|tomorrow|yesterday)\b`)

// mayReuse reports whether others may use what the server makes of a statement without a name. In
// a transaction that has failed, or may have by then, the server refuses any.
func (u preparer) mayReuse(f *sqlparse.Facts) bool {
	s := u.session
	return fixedColumns(f) && s.tx.status != wire.TxFailed && len(u.pipeline.batches) == 0 && !s.keepsNames() && !u.shadows() && !u.behind()
}

// behind reports whether the session's server is a standby that may not have replayed yet what was
// defined last.
func (u preparer) behind() bool {
	s := u.session
	defined := time.Duration(s.worker.srv.defined.Load())
	return defined > 0 && s.now() < defined+replayGrace && s.server.Node() != u.primary()
}

// replayGrace is how long a standby may take to replay what has been defined.
const replayGrace = time.Minute

// reusableSince is when a statement must have been parsed to be used again at such an age.
func (srv *Server) reusableSince(now, age time.Duration) uint64 {
	return uint64(max(now-age, time.Duration(srv.defined.Load())+1))
}

// outdated reports whether a server has refused a statement that it has parsed for an earlier
// one, since its columns have changed, and the batch can be sent again.
func (u rescue) outdated(e *wire.Error) bool {
	name := u.pipeline.first().reuses
	if name == "" || e.Routine != revalidate {
		return false
	}
	on := &u.session.server.Statements
	on.Remove(name)
	on.Restore(name, "") // to be closed
	return u.replay.whole() && u.session.movable()
}
