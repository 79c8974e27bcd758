package server

import (
	"bytes"
	"regexp"
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file decides whether a request is forwarded as it is, rewritten, or answered without a
// server. A shortcut is on by default only if the server enforces its assumption or pgherd's own
// state proves it. ARCHITECTURE.md lists every shortcut with its condition.

// shortcut is the way in which a request is handled.
type shortcut uint8

const (
	noShortcut       shortcut = iota // forward the request as it is
	answerBlock                      // answer BEGIN, or the end of a transaction that no server has open
	answerDeallocate                 // answer DEALLOCATE of one of the session's statements
	answerReset                      // answer DISCARD ALL and the like
	answerClose                      // answer Close
	answerParse                      // answer Parse and Sync instead of queueing for a server connection
	rewriteUnnamed                   // use a statement that the server has parsed before
	rewriteQuery                     // run a simple Query as a prepared statement; see worker.template
)

// shortcutStage is the point on the query path at which a request is considered.
type shortcutStage uint8

const (
	onArrival      shortcutStage = iota // a whole message has arrived, and the session has no server connection
	onBatchScanned                      // the lookahead has scanned a batch, and no reply is outstanding
	onPoolEmpty                         // the batch would have to queue for a server connection
	onEncoding                          // a Parse or Query is about to be sent to the server
)

// shortcutRequest is a request that may take a shortcut. typ, body and facts describe one message, and
// are not used in the stages that consider a whole batch.
type shortcutRequest struct {
	stage shortcutStage
	typ   byte
	body  []byte // body is the SQL of a Query, or the part of a Parse after the statement name.
	facts *sqlparse.Facts
}

// shortcutFor decides which shortcut, if any, a request takes. For a rewrite it also returns the
// maximum age of the prepared statement.
func (ex *exchange) shortcutFor(c shortcutRequest) (shortcut, time.Duration) {
	switch {
	case c.stage == onArrival && c.typ == wire.Close && isWellFormedTarget(c.body):
		return answerClose, 0
	case c.stage == onBatchScanned && ex.ahead.isBlockWithoutServer():
		return answerBlock, 0
	case c.stage == onBatchScanned && ex.deallocatedName() != "":
		return answerDeallocate, 0
	case c.stage == onBatchScanned && ex.isKnownReset():
		return answerReset, 0
	case c.stage == onPoolEmpty && ex.isKnownParse():
		return answerParse, 0
	case c.stage == onEncoding && c.typ == wire.Parse:
		if age := ex.maxUnnamedAge(c.body, c.facts); age > 0 {
			return rewriteUnnamed, age
		}
	case c.stage == onEncoding && c.typ == wire.Query:
		if age := ex.maxTemplateAge(c.body, c.facts); age > 0 {
			return rewriteQuery, age
		}
	}
	return noShortcut, 0
}

func isWellFormedTarget(body []byte) bool {
	_, _, ok := message.ParseTarget(body)
	return ok
}

// isBlockWithoutServer reports whether the batch is only BEGIN, or only the end of a transaction
// that is open on no server.
func (l *lookahead) isBlockWithoutServer() bool {
	b, s := &l.batch, l.session
	return s.server == nil && b.progress == progressExecuted &&
		(b.soleStatement == b.begin || (s.Tx.Movable() && b.onlyEndsBlock()))
}

// isKnownReset reports whether the batch only resets a session whose whole state pgherd knows. Only a Query may return
// a row, because a Bind could ask for it in another format.
func (ex *exchange) isKnownReset() bool {
	s, b := ex.session, &ex.ahead.batch
	if s.server != nil || !b.onlyChangesSession || b.progress != progressExecuted || s.inbox.Subscribed() {
		return false
	}
	f := b.soleStatement
	hasFixedReply := b.isQuery || (f.Statements == 1 && f.Kind != sqlparse.Select)
	return hasFixedReply && s.MayResetLocally(f.Resets)
}

// deallocatedName returns the name of the session's statement that the batch deallocates, if the batch
// is a Query that does nothing else. PDO and DBD::Pg send such a Query after each use of a statement,
// and it would otherwise have to run on the primary.
func (ex *exchange) deallocatedName() string {
	s, f := ex.session, ex.ahead.batch.soleStatement
	if ex.ahead.batch.progress != progressExecuted || f.Kind != sqlparse.Deallocate || f.Traits.Has(sqlparse.MultiStatement) ||
		s.usesClientNames() || s.Tx.Status() == wire.TxFailed {
		return ""
	}
	typ, size := wire.Peek(ex.input.Pending())
	if typ != wire.Query {
		return ""
	}
	sql, _, _ := wire.CString(ex.input.Pending()[wire.HeaderLen:size])
	d := s.details(f, func() []byte { return sql })
	if d == nil || len(d.PrepareCommands) != 1 { // DEALLOCATE ALL
		return ""
	}
	if !s.Statements.Has(d.PrepareCommands[0].Name) {
		return ""
	}
	return d.PrepareCommands[0].Name
}

// isKnownParse reports whether the batch only prepares a statement that a server has accepted
// before. A single-threaded program such as pgbench waits for that answer while its other
// connections hold all server connections, so queueing would be a deadlock.
func (ex *exchange) isKnownParse() bool {
	s, l := ex.session, &ex.ahead
	name, body, ok := l.standaloneParse()
	if !ok || len(l.facts) != 1 || s.usesClientNames() || s.Tx.Status() == wire.TxFailed {
		return false
	}
	f := l.facts[0]
	if s.Statements.Has(name) || len(f.Executes) > 0 || s.checkPreparedSize([]byte(name), len(body)) != nil {
		return false
	}
	return s.cluster.parses.has(s.parsedName(s.SharedStatement(body, f).Name))
}

// standaloneParse returns the statement name and the remaining body of a named Parse, if the batch
// consists only of that Parse and a Sync.
func (l *lookahead) standaloneParse() (name string, body []byte, ok bool) {
	b := l.input.Pending()
	if l.batch.size == 0 || l.batch.size > len(b) {
		return "", nil, false
	}
	typ, size := wire.Peek(b)
	if typ != wire.Parse || size >= l.batch.size || l.batch.size-size != wire.HeaderLen || b[size] != wire.Sync {
		return "", nil, false
	}
	rawName, body, ok := wire.CString(b[wire.HeaderLen:size])
	return string(rawName), body, ok && len(rawName) > 0
}

// Rewrites are off by default. A statement that was parsed earlier keeps its parameter types and
// its tables, and the server does not always notice when a migration has changed them.

// maxUnnamedAge returns how old the server's copy of an unnamed statement may be, or 0 if the statement
// must be parsed now. A statement without parameters is unlikely to recur.
func (ex *exchange) maxUnnamedAge(body []byte, f *sqlparse.Facts) time.Duration {
	c := ex.session.config()
	if c.Pool.ReuseUnnamedStatements+c.Pool.ReuseKeyLookups == 0 || bytes.IndexByte(body, '$') < 0 || !ex.mayRewrite(f) {
		return 0
	}
	if c.Pool.ReuseUnnamedStatements == 0 && message.HasIndexableTypes(body) && ex.isKeyLookup(f) {
		return c.Pool.ReuseKeyLookups
	}
	return c.Pool.ReuseUnnamedStatements
}

// maxTemplateAge is maxUnnamedAge for a simple Query. It stores the query's template in
// worker.template.
func (ex *exchange) maxTemplateAge(sql []byte, f *sqlparse.Facts) time.Duration {
	s, w := ex.session, ex.session.worker
	c, t := w.config(), &s.worker.template
	switch {
	case c.Pool.ReuseSimpleQueries+c.Pool.ReuseKeyLookups == 0, f.HasDetails(),
		f.Advisory != sqlparse.AdvisoryNone, !ex.mayRewrite(f):
		return 0
	case c.Pool.ReuseSimpleQueries == 0 && (!ex.isKeyLookup(f) || s.catalog().MayRecordSQL(f)):
		return 0
	case c.Pool.ReuseSimpleQueries == 0 && s.catalogEntry().ReadBefore(s.cluster.reloads.last()):
		// Statements may be logged now.
		return 0
	case !w.parser.Template(sql, t):
		return 0
	case c.Pool.ReuseSimpleQueries > 0:
		return c.Pool.ReuseSimpleQueries
	}
	return c.Pool.ReuseKeyLookups
}

// mayRewrite reports whether the session may use a server-side statement that other sessions share. Only a SELECT that is
// a transaction of its own qualifies. It runs with exactly the session's settings, stores no value, and can be sent again
// as the client wrote it if the server rejects the rewrite.
func (ex *exchange) mayRewrite(f *sqlparse.Facts) bool {
	s := ex.session
	switch {
	case f.Kind != sqlparse.Select, f.Traits.Has(sqlparse.Writes), !s.MayRelease(), !ex.isLoneStatement():
		return false
	case !ex.retry.canMove(), ex.fallback.verbatim, ex.read.ReliesOnAnalysis(), s.usesClientNames():
		return false
	}
	return !ex.standbyMayLackDDL() && !ex.ahead.reach(f).Has(routing.ReachImmutable|routing.ReachCode)
}

// isLoneStatement reports whether the next message begins a small batch that runs one statement, and the client has no
// other request under way.
func (ex *exchange) isLoneStatement() bool {
	b := &ex.ahead.batch
	runsOne := (b.isQuery && b.binds == 0) || (!b.isQuery && b.binds == 1)
	isAllInput := b.size == len(ex.input.Pending()) && b.size <= maxRejectedBytes
	return runsOne && isAllInput && ex.pipeline.AtBoundary() && ex.pipeline.Unanswered() == 0
}

// isKeyLookup reports whether a query has one sensible plan for all values, because it finds a row by a unique key.
func (ex *exchange) isKeyLookup(f *sqlparse.Facts) bool {
	s := ex.session
	return s.config().Pool.MaxPreparedStatements > 0 && s.catalog().FindsRow(f)
}

// replayGrace is how long a standby may take to replay DDL.
const replayGrace = time.Minute

// standbyMayLackDDL reports whether the session's server is a standby that may not have replayed
// the latest DDL.
func (ex *exchange) standbyMayLackDDL() bool {
	s := ex.session
	lastDDL := time.Duration(s.cluster.lastDDL.Load())
	return lastDDL > 0 && s.now() < lastDDL+replayGrace && !s.onPrimary()
}

// relativeTimeLiteral matches constants such as 'today', whose value is fixed when they are parsed.
// Matching is slow, so it runs only before a statement is prepared, not before each use.
var relativeTimeLiteral = regexp.MustCompile(`(?i)['$][^'$]*\b(now|today|tomorrow|yesterday)\b`)
