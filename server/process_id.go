package server

import (
	"encoding/binary"
	"regexp"
	"slices"
	"strconv"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/local"
	"github.com/pgherd/pgherd/sqlparse"
)

// A client's process ID is the one it got at login, not that of the backend which happens to serve it.
// pg_backend_pid() in a top-level select list returns that ID.
//
// The server runs pg_cancel_backend and pg_terminate_backend as usual, so the call can be written in
// any way. For an ID that belongs to no backend, the server sends a warning with the ID and returns
// false. pgherd removes that warning, signals the client, and corrects the result.

// signalOutcome records the outcome of the signal calls that belong to the next result row.
type signalOutcome struct{ delivered, failed bool }

// pidInWarning finds the ID in any language of the server's messages.
var pidInWarning = regexp.MustCompile(`\d+`)

// deliverSignal handles a notice that comes from an attempt to signal a pgherd client. It reports
// whether it delivered the signal.
func (ex *exchange) deliverSignal(notice *wire.Error) bool {
	if notice.Routine != "pg_signal_backend" || ex.pipeline.Empty() {
		return false
	}
	pid, _ := strconv.ParseUint(pidInWarning.FindString(notice.Message), 10, 31)
	reach := ex.pipeline.CurrentEffects().Signals()
	if f := ex.pipeline.First().Facts; f != nil {
		reach |= ex.ahead.reachOf(f)
	}
	// The warning does not name the function. Both functions stop the running statement.
	x := local.Signal{Function: "pg_cancel_backend", PID: uint32(pid)}
	if reach.Has(routing.ReachTerminate) && !reach.Has(routing.ReachCancel) {
		x.Function = "pg_terminate_backend"
	}
	if !ex.session.signalsClient(&x) || !ex.maySignal(&x) || !ex.session.sendSignal(&x) {
		ex.current.signals.failed = true
		return false
	}
	ex.current.signals.delivered = true
	return true
}

// pidColumns returns the columns to correct in the rows of the statement that is being answered.
func (ex *exchange) pidColumns() []sqlparse.PIDColumn {
	f := ex.pipeline.First().Facts
	if f != nil && f.Kind == sqlparse.Execute && !f.Traits.Has(sqlparse.MultiStatement) {
		f = ex.session.Statements.Get(f.Executes[0]).Facts()
	}
	if f == nil {
		return nil
	}
	return f.PIDColumns
}

// forwardCorrectedRow forwards a DataRow with the client's process ID and the real results of signal
// calls.
func (ex *exchange) forwardCorrectedRow(frame []byte, columns []sqlparse.PIDColumn) {
	s, sent := ex.session, ex.current.signals.delivered && !ex.current.signals.failed
	ex.current.signals = signalOutcome{}
	values, ok := wire.ParseDataRow(frame[wire.HeaderLen:])
	if !ok {
		ex.output.ConsumeFrame(frame, true)
		return
	}
	for _, c := range columns {
		i := c.Column
		if i < 0 {
			i += len(values)
		}
		switch {
		case c.Statement != ex.pipeline.First().Completed || i < 0 || i >= len(values):
		case !c.Signal:
			values[i] = replaceValue(values[i], encodingsOfPID(s.server.PID), encodingsOfPID(s.pid))
		case sent:
			values[i] = replaceValue(values[i], []string{"f", "\x00", "false"}, []string{"t", "\x01", "true"})
		}
	}
	row := wire.AppendDataRow(nil, values)
	ex.output.ConsumeFrame(frame, false)
	ex.output.Add(row)
}

// encodingsOfPID returns an ID as text, as a binary int4 and as a binary int8.
func encodingsOfPID(pid uint32) []string {
	wide := string(binary.BigEndian.AppendUint64(nil, uint64(pid)))
	return []string{strconv.FormatUint(uint64(pid), 10), wide[4:], wide}
}

func replaceValue(value []byte, from, to []string) []byte {
	if i := slices.Index(from, string(value)); i >= 0 {
		return []byte(to[i])
	}
	return value
}
