package server

import (
	"bytes"
	"encoding/binary"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/cache"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// soleRead describes a batch that runs one SELECT.
type soleRead struct {
	begin  []byte // begin has the messages of a BEGIN that precedes the SELECT in the batch, or is nil.
	facts  *sqlparse.Facts
	simple bool // simple is set for a Query.
	// parseBody is set if the batch parses the unnamed statement, and has the Parse after the name.
	parseBody []byte
	named     state.Prepared // named is set if the batch binds a named statement.
}

// Two requests have the same key only if they must get the same replies. The key of a Query is the byte Q and its SQL.
// The key of another batch has these parts:
//
//  1. A byte for its messages: B if it begins with Bind, P with Parse, and D with Parse and Describe.
//  2. The statement with its parameter types, and with its result columns if an earlier batch has prepared it.
//  3. The row limit of the Execute, and the formats and values of the Bind.
const (
	keyDescribesPortal = 0x80 // This bit of the first byte is set if the batch describes its portal.
	keyLimitInBlock    = 0x20 // This one is set if it has a row limit within a transaction block.

	keyEarlierUnnamed = 1 // This byte begins the second part if an earlier batch has parsed the unnamed statement.
)

// noCacheComment is the comment with which Pgpool-II's users keep a statement from the cache.
var noCacheComment = []byte("/*NO QUERY CACHE*/")

// describeRead fills in the request for the scanned batch. ok is false unless the batch is a Query, or has
// the form [Parse [Describe]] Bind [Describe] Execute Sync, where only Bind may name a statement. A BEGIN may
// precede that form.
func (l *lookahead) describeRead(r *cache.Request, scope cache.Scope) (read soleRead, ok bool) {
	s, b := l.session, l.input.Pending()[:l.batch.size]
	r.Scope, r.Key, r.Types = scope, r.Key[:0], r.Types[:0]
	r.AfterBegin = l.batch.begin != nil
	if r.AfterBegin {
		read.begin = l.leadingBegin(b)
		if read.begin == nil {
			return read, false
		}
		b = b[len(read.begin):]
	}
	r.InBlock = r.AfterBegin || s.Tx.Movable()
	// next consumes a message of the given type whose body begins with prefix, and returns the rest of it.
	next := func(want byte, prefix string) (rest []byte, found bool) {
		typ, size := wire.Peek(b)
		if size == 0 || typ != want || !bytes.HasPrefix(b[wire.HeaderLen:size], []byte(prefix)) {
			return nil, false
		}
		rest, b = b[wire.HeaderLen+len(prefix):size], b[size:]
		return rest, true
	}
	if body, found := next(wire.Query, ""); found {
		read.simple, r.Bind, r.Key = true, nil, append(r.Key, wire.Query)
		if rest, ok := addSQL(r, body); !ok || len(rest) > 0 || r.AfterBegin {
			return read, false
		}
	} else {
		r.Key = append(r.Key, b[0])
		read.parseBody, found = next(wire.Parse, "\x00")
		if found {
			if rest, found := next(wire.Describe, "S\x00"); found && len(rest) == 0 {
				r.Key[0] = wire.Describe
			}
		}
		bind, bound := next(wire.Bind, "\x00")
		_, described := next(wire.Describe, "P\x00")
		limit, executed := next(wire.Execute, "\x00")
		_, synced := next(wire.Sync, "")
		name, values, _ := wire.CString(bind)
		if !bound || !executed || !synced || len(limit) != 4 || !l.describeStatement(r, &read, name) {
			return read, false
		}
		r.Bind = values
		if described {
			r.Key[0] |= keyDescribesPortal
		}
		r.Key = append(append(r.Key, limit...), values...)
		if r.InBlock && binary.BigEndian.Uint32(limit) != 0 { // Only outside a block may an answer end at its row limit.
			r.Key[0] |= keyLimitInBlock
		}
	}
	read.facts = l.batch.firstStatement
	f := read.facts
	return read, f != nil && f.Kind == sqlparse.Select && !f.Traits.Has(sqlparse.MultiStatement) &&
		(!r.InBlock || isMovableRead(f))
}

// leadingBegin returns the messages with which the scanned batch b runs its BEGIN, or nil unless they come
// first and pgherd can answer them itself.
func (l *lookahead) leadingBegin(b []byte) []byte {
	var seen batch
	for size := 0; size < len(b) && seen.progress != progressComplex; {
		typ, n := wire.Peek(b[size:])
		body, f := b[size+wire.HeaderLen:size+n], seen.soleStatement
		switch {
		case typ == wire.Parse:
			f = l.facts[0]
		case typ == wire.Bind && !bytes.HasPrefix(body, []byte{0, 0}):
			name, _, _ := wire.CString(body[min(1, len(body)):])
			f = l.session.Statements.FactsOf(name)
		case typ == wire.Query:
			return nil
		}
		seen.trackProgress(typ, body, f)
		size += n
		if seen.progress == progressExecuted && seen.soleStatement == l.batch.begin && size < len(b) {
			return b[:size]
		}
	}
	return nil
}

// addSQL adds the SQL at the start of a message's body to the request, and returns the rest of the body. Comments
// are left out, because some frameworks write a different one for each web request.
func addSQL(r *cache.Request, body []byte) (rest []byte, ok bool) {
	sql, rest, ok := wire.CString(body)
	start := len(r.Key)
	r.Key = append(sqlparse.AppendWithoutComments(r.Key, sql), 0)
	r.SQL = r.Key[start : len(r.Key)-1]
	return rest, ok && !bytes.HasPrefix(sql, noCacheComment)
}

// describeStatement adds the statement that a Bind names to the request, and reports whether any backend
// that parses it now would give it the meaning that it has for the session.
func (l *lookahead) describeStatement(r *cache.Request, read *soleRead, name []byte) bool {
	s, body := l.session, read.parseBody
	switch unnamed := &s.Statements.Unnamed; {
	case len(name) > 0:
		read.named, _ = s.Statements.Find(name)
		if body != nil || !s.IsCurrentAndShared(read.named) {
			return false
		}
		// The name of a shared statement is a digest that includes its result columns.
		r.Key = append(r.Key, read.named.Statement().Name...)
		start := len(r.Key)
		r.Key = append(r.Key, read.named.Statement().Body()...)
		sql, types, ok := wire.CString(r.Key[start:])
		r.SQL = sql
		return ok && !bytes.HasPrefix(sql, noCacheComment) && addTypes(r, types)
	case body == nil && (read.begin != nil || unnamed.Reported() != s.Settings.Reported()):
		return false
	case body == nil:
		body = unnamed.Body()
		r.Key = append(binary.BigEndian.AppendUint32(append(r.Key, keyEarlierUnnamed), uint32(len(unnamed.Description()))),
			unnamed.Description()...)
	}
	r.Key = append(r.Key, 0)
	types, ok := addSQL(r, body)
	r.Key = append(r.Key, types...)
	return ok && addTypes(r, types)
}

// addTypes adds the parameter types at the end of a Parse message to the request.
func addTypes(r *cache.Request, types []byte) bool {
	if len(types) < 2 || len(types) != 2+4*int(binary.BigEndian.Uint16(types)) {
		return false
	}
	for types = types[2:]; len(types) > 0; types = types[4:] {
		r.Types = append(r.Types, binary.BigEndian.Uint32(types))
	}
	return true
}

func (s *session) cacheScope() cache.Scope {
	return cache.Scope{Database: s.Database, User: s.User, ServerUser: s.serverUser(),
		Settings: s.Settings.Current(), Base: s.Settings.Base(), Reported: s.Settings.Reported()}
}
