package pipeline

import (
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/local"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// Request identifies a request, so that the server's reply can be checked against it. The comments
// on the constants name the expected reply.
type Request uint8

const (
	Query             Request = iota // any query results, up to ReadyForQuery
	Call                             // FunctionCallResponse, ReadyForQuery
	Sync                             // ReadyForQuery
	Parse                            // ParseComplete
	Bind                             // BindComplete
	Close                            // CloseComplete
	Describe                         // RowDescription or NoData
	DescribeStatement                // ParameterDescription, then RowDescription or NoData
	Execute                          // rows or COPY data, then a completion message
	CopyEnd                          // no reply; ends the client's COPY data
	LocalParse                       // nothing is sent to the server; pgherd replies ParseComplete
	LocalClose                       // CloseComplete
	// LocalBind is answered with BindComplete. It and the local kinds below are only for a
	// local.Statement.
	LocalBind
	LocalDescribe          // RowDescription
	LocalDescribeStatement // ParameterDescription, RowDescription
	LocalExecute           // rows, CommandComplete
	LocalQuery             // RowDescription, rows, CommandComplete, ReadyForQuery
	LocalError             // ErrorResponse
	StateQuery             // rows of session state that only pgherd reads, up to ReadyForQuery
	// Begin is a deferred BEGIN, sent before the block's first statement. CommandComplete ends its
	// reply.
	Begin
	// Restore is a statement that pgherd runs after a batch, such as restoring settings that the
	// batch reset. Its ReadyForQuery ends that batch for the client.
	Restore
	// Reset is the query that resets the backend. The next batch fails if it does.
	Reset
	Position    // a row with a WAL position that only pgherd reads, up to ReadyForQuery
	SyncRecount // any number of ReadyForQuery, then CloseComplete; see syncRecount
)

// EndsWithReady reports whether the reply ends with ReadyForQuery.
func (r Request) EndsWithReady() bool {
	switch r {
	case Query, Call, Sync, StateQuery, Restore, Begin, Reset, Position:
		return true
	}
	return false
}

// IsLocal reports whether the request completes without a reply from the server.
func (r Request) IsLocal() bool { return r >= CopyEnd && r <= LocalError }

// Match reports whether a message type is a valid reply to a request (ok), and whether it
// completes the reply (done). It does not cover ReadyForQuery.
func Match(r Request, typ byte) (done, ok bool) {
	switch r {
	case Begin:
		return typ == wire.CommandComplete, typ == wire.CommandComplete || typ == wire.DataRow
	case Query, StateQuery, Restore, Reset, Position:
		switch typ {
		case wire.DataRow, wire.RowDescription, wire.CommandComplete, wire.EmptyQueryResponse,
			wire.CopyInResponse, wire.CopyOutResponse, wire.CopyData, wire.CopyDone:
			return false, true
		}
	case Call:
		return false, typ == wire.FunctionCallResponse
	case Parse:
		return true, typ == wire.ParseComplete
	case Bind:
		return true, typ == wire.BindComplete
	case Close, SyncRecount:
		return true, typ == wire.CloseComplete
	case Describe:
		return true, typ == wire.RowDescription || typ == wire.NoData
	case DescribeStatement:
		return typ != wire.ParameterDescription, typ == wire.ParameterDescription || typ == wire.RowDescription || typ == wire.NoData
	case Execute:
		switch typ {
		case wire.CommandComplete, wire.EmptyQueryResponse, wire.PortalSuspended:
			return true, true
		case wire.DataRow, wire.CopyInResponse, wire.CopyOutResponse, wire.CopyData, wire.CopyDone:
			return false, true
		}
	}
	return false, false
}

// visibility says how much of a reply the client sees.
type visibility uint8

const (
	// Shown forwards the whole reply.
	Shown visibility = iota
	// ErrorsOnly forwards errors and notices. The request implements one that the client sent in
	// another form.
	ErrorsOnly
	Hidden // Hidden forwards only errors. The client did not send the request.
	Silent // Silent forwards nothing, not even errors.
)

// Reply describes a request whose reply is outstanding.
type Reply struct {
	Request    Request
	Visibility visibility
	// ServerName is the server-side name of the statement that Parse or Execute prepares, or that
	// Close closes.
	ServerName       string
	ClosedID         string // ClosedID identifies the statement that Close closes, if it is known.
	SharedClientName string // SharedClientName is the client's name for the shared statement that the request uses.
	// ReusedName is the server-side name, if any, of the client's unnamed statement that the request
	// uses.
	ReusedName    string
	DescribeCheck *DescribeCheck // DescribeCheck is set for a hidden DescribeStatement that checks a statement.
	// ClientName is the client's name for the statement that a Parse prepares or a Close closes.
	ClientName     string
	Previous       *state.Prepared  // Previous is the statement that ClientName referred to before, or nil.
	ReplacementErr *wire.Error      // ReplacementErr, if set, is sent to the client instead of the server's error.
	Local          *local.Statement // Local is the statement, if pgherd answers it itself.
	// MidBatch is set for a Query or FunctionCall that ends an extended-protocol batch without Sync.
	MidBatch bool
	// PreparesQuery marks a hidden request that such a Query follows without a Sync.
	PreparesQuery bool
	// Rewritten is set if the SQL differs from the client's, which makes error positions meaningless.
	Rewritten        bool
	DescribesUnnamed bool // DescribesUnnamed marks the client's Describe of its unnamed statement.
	ChecksSyntax     bool // ChecksSyntax marks a Query that the server parses, but does not run.
	// Repeats marks a Begin that repeats a setting of a transaction that has moved.
	Repeats         bool
	Completed       int             // Completed counts the statements of a Query that the server has completed.
	Inserted        []Insertion     // Inserted lists the statements that pgherd has added to a Query, in order.
	Facts           *sqlparse.Facts // Facts describes the statement that the request concerns.
	LogSQL          string          // LogSQL is the statement with its constants and parameters, if those are to be logged.
	UnnamedEffect   unnamedEffect   // UnnamedEffect is what the request does to the unnamed statement.
	PreviousUnnamed *state.Unnamed  // PreviousUnnamed is the replaced unnamed statement, if it may have to be restored.
}

// unnamedEffect says what a request does to the unnamed statement.
type unnamedEffect uint8

const (
	KeepsUnnamed unnamedEffect = iota
	ReplacesUnnamed
	ReparsesUnnamed // pgherd parses the client's existing unnamed statement on this server connection
)

// DescribeCheck is a hidden Describe that finds the parameter types and result columns of a newly
// parsed statement.
type DescribeCheck struct {
	ClientName string         // ClientName is the statement's name in the session.
	ServerName string         // ServerName is the statement's name on the server connection.
	Statement  pool.Statement // Statement is the statement as it was sent.
	ParamTypes []byte         // ParamTypes is the body of the ParameterDescription, once it has arrived.
	Private    bool           // Private is set if the statement has a meaning specific to this transaction.

	// These fields are for the unnamed statement, whose ClientName is "".
	Columns   string // Columns is the signature of the columns that the client knows.
	Overtaken bool   // Overtaken is set if the statement's use was sent without waiting for the check.
}

// changesNames reports whether the request changes what a statement name refers to, in the session or
// on the server connection.
func (r *Reply) changesNames() bool { return r.ClientName != "" || r.ServerName != "" }
