package server

import (
	"bytes"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/charset"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/sqlparse"
)

// Applications that use row-level security begin each transaction with SET LOCAL or set_config. Such a statement
// leaves the block free to move. The session keeps its messages, and sends them again after the deferred BEGIN.
// Unless the block is READ ONLY, the primary runs the settings that precede its first read, so that a block that
// only writes never depends on a standby.

// isRepeatable reports whether repeatLocalSettings can split a Query as the server did, whatever the settings are.
func isRepeatable(f *sqlparse.Facts, sql []byte) bool {
	isPlainText := charset.IsASCII(sql) && bytes.IndexByte(sql, '\\') < 0 && len(sql) <= sqlparse.MaxDetailLength
	return f.Statements == 1 || isPlainText
}

// precedesFirstRead reports whether the scanned batch only sets parameters for a block that has yet to show
// which node it needs.
func (l *lookahead) precedesFirstRead() bool {
	b, s := &l.batch, l.session
	return b.setsLocally && !b.reads && !b.tiesBlock && !s.Tx.HasRead() && l.nodeCount() > 1
}

// beginsOnPrimary reports whether the scanned batch is such a one, and its block may go on to write.
func (l *lookahead) beginsOnPrimary() bool {
	if !l.precedesFirstRead() {
		return false
	}
	s, modes := l.session, l.session.Tx.Modes()
	if begin := l.batch.begin; begin != nil {
		modes = begin.Modes
	}
	onlyReads := s.Settings.IsReadOnly(modes) || l.routing.WantsStandby(l.routingInfo.hint)
	return !onlyReads && l.topology.Current().WritableNode() != cluster.NoNode
}

// firstReadLeavesPrimary reports whether the scanned batch is the first read of such a block, and a standby
// may serve it.
func (ex *exchange) firstReadLeavesPrimary() bool {
	s := ex.session
	if !s.Tx.HasOnlySet() || !ex.ahead.batch.reads || !s.Unpinned() {
		return false
	}
	l := ex.newLeaseSearch(routing.Read)
	l.updatePositionWait()
	if l.awaitsPositions {
		return true
	}
	ex.leasing.route = l.decideRoute()
	if ex.leasing.route.Node == s.server.Node() && !ex.leasing.route.WorthWaiting {
		return false
	}
	ex.fallback.wait.firstRead = l.firstRead
	return true
}

// keepsLocalSetting reports whether a statement that is being encoded must be kept for that.
func (ex *exchange) keepsLocalSetting(f *sqlparse.Facts) bool {
	return f.OnlySetsLocally && ex.ahead.batch.setsLocally && !ex.blockChange.BindsServer
}

// repeatLocalSettings runs the block's statements of that kind on a newly leased server connection.
func (r *requestWriter) repeatLocalSettings() {
	for _, l := range r.session.LocalSettings() {
		r.session.server.Plans.SettingsChanged()
		if l.Values != "" {
			r.repeatStatement(l.SQL+"\x00"+l.Types, l.Values)
			continue
		}
		for _, statement := range sqlparse.SplitStatements(l.SQL) {
			r.repeatStatement(statement+"\x00\x00\x00", "\x00\x00\x00\x00\x00\x00")
		}
	}
}

// repeatStatement is like sendBlockPrefix. It takes the parts of Parse and Bind that follow the names.
func (r *requestWriter) repeatStatement(parse, bind string) {
	r.buf = message.AppendParse(r.buf, "", parse)
	r.addFrame(wire.Bind, "\x00\x00"+bind)
	r.addFrame(wire.Execute, "\x00\x00\x00\x00\x00")
	r.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Begin, Visibility: pipeline.Hidden, Repeats: true})
}

// onRepeatFailed handles a server that rejects a setting that another one has accepted, and so skips the batch. A
// standby may lack a new role. If the primary rejects the setting, the transaction fails.
func (ex *exchange) onRepeatFailed(e *wire.Error) error {
	if ex.session.onStandby() && ex.retry.canMove() {
		next := ex.spendRetry(routing.StandbyRefused, e)
		if next.Runs() {
			ex.dropServerAndRetry()
			return nil
		}
	}
	ex.output.DropUnscanned()
	ex.session.dropServer()
	ex.request.discard()
	return ex.failPendingBatches(e)
}

// onlySetsParameters reports whether the scanned batch does nothing else. A change of the role does not
// count, because it depends on the latest grants. The block's next batch must be routed again, so it must
// still be free to move.
func (b *batch) onlySetsParameters() bool {
	runs := b.isQuery || b.executes > 0
	return b.setsLocally && runs && !b.reads && !b.maySetRole && !b.tiesBlock
}

// noteRoleSetting records whether a scanned frame of such a batch may name the role. The facts do not show
// that, because the name may be a constant or a parameter.
func (l *lookahead) noteRoleSetting(typ byte, body []byte) {
	text := string(body)
	if typ == wire.Bind {
		_, rest, _ := wire.CString(body)
		statement, _, _ := wire.CString(rest)
		parsedInBatch := len(statement) == 0 && l.batch.unnamed == unnamedReplaced
		if f := l.session.Statements.FactsOf(statement); !parsedInBatch && (f != nil || len(statement) == 0) {
			text += l.session.bodyOf(statement)
		}
	}
	text = strings.ToLower(text)
	mayComputeName := strings.ContainsAny(text, "|\\\n")
	if mayComputeName || strings.Contains(text, "role") || strings.Contains(text, "authorization") {
		l.batch.maySetRole = true
	}
}
