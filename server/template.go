package server

import (
	"encoding/binary"
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// Many programs write values into their texts and send them as simple Queries, each of which the
// server parses and plans. With pool.reuse_simple_queries a Query that differs from earlier ones in
// constants only is one prepared statement with them (sqlparse.Template), executed with its own.
// Without it only some are: see frequent.go.
//
// The client sees the same answer, but for errors: one about a constant names the parameter instead
// of a position in the text, and the columns of RETURNING are told in front of one.

// encodeTemplate has the server execute a Query in that way. It is false for one that goes as it is.
func (u encoder) encodeTemplate(sql []byte, f *sqlparse.Facts, before *unnamed) bool {
	t, srv := &u.session.worker.template, u.session.worker.srv
	age, counted, ok := u.template(sql, f, t)
	if !ok {
		return false
	}
	rewritten := len(t.Values) > 0
	e := expected{visibility: implied, rewritten: rewritten, tally: counted, facts: f, replaces: replacesUnnamed, replaced: before}
	name, known := u.preparer().parsed(t.Body, age)
	if !known {
		if momentary.Match(t.Body) || !srv.parser.Recurs(t) {
			return false
		}
		name = u.preparer().nameUnnamed(t.Body)
		u.request = appendParse(u.request, name, t.Body)
		e.request, e.statement = reqParse, name
		u.pipeline.expect(e)
		e = expected{visibility: implied, rewritten: rewritten, tally: counted, facts: f}
	}
	u.request = appendTemplate(u.request, name, t)
	e.request, e.reuses = reqBind, name
	u.pipeline.expect(e)
	if t.Rows {
		u.pipeline.expect(expected{request: reqDescribe, facts: f})
	}
	u.pipeline.expect(expected{request: reqExecute, facts: f, spoken: u.spoken(sql, nil)})
	u.pipeline.expect(expected{request: reqSync})
	return true
}

// template makes a Query's in t, and says how old what the server has made of it may be. It has a
// tally if it is used for being frequent.
func (u encoder) template(sql []byte, f *sqlparse.Facts, t *sqlparse.Template) (age time.Duration, counted *tally, ok bool) {
	s, srv := u.session, u.session.worker.srv
	c := srv.config()
	if c.ReuseSimple == 0 && (c.ReuseLookups == 0 || c.MaxPrepared == 0 || !u.unnoticed(f)) {
		return 0, nil, false
	}
	if !u.pipeline.boundary || f.Open() || f.Advisory != sqlparse.AdvisoryNone || !u.preparer().mayReuse(f) || !srv.parser.Template(sql, t) {
		return 0, nil, false
	}
	if c.ReuseSimple > 0 {
		return c.ReuseSimple, nil, true
	}
	if f.Kind != sqlparse.Select && (t.Rows || !t.Typed()) {
		return 0, nil, false
	}
	counted = s.worker.tallies.frequent(t.Body, s.now())
	return c.ReuseLookups, counted, counted != nil
}

// appendTemplate appends the messages that execute a template's statement.
func appendTemplate(b []byte, name string, t *sqlparse.Template) []byte {
	b, at := wire.Begin(b, wire.Bind)
	b = wire.AppendString(wire.AppendString(b, ""), name)
	b = binary.BigEndian.AppendUint16(b, 0) // all values are text
	b = binary.BigEndian.AppendUint16(b, uint16(len(t.Values)))
	for _, value := range t.Values {
		size := len(b)
		b = sqlparse.AppendValue(append(b, 0, 0, 0, 0), value)
		binary.BigEndian.PutUint32(b[size:], uint32(len(b)-size-4))
	}
	b = wire.End(binary.BigEndian.AppendUint16(b, 0), at) // and so are the results
	if t.Rows {
		b = wire.AppendFrame(b, wire.Describe, "P\x00")
	}
	b = wire.AppendFrame(b, wire.Execute, "\x00\x00\x00\x00\x00")
	return wire.AppendFrame(b, wire.Sync, "")
}

// unplaced is an error without the position that it has in a text which the client does not know.
func (q *pipeline) unplaced(e *wire.Error) *wire.Error {
	if !q.first().rewritten || e.Position == 0 {
		return nil
	}
	told := *e
	told.Position = 0
	return &told
}
