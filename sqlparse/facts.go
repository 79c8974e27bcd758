package sqlparse

import (
	"strings"
)

// Facts is what routing and session tracking know about one query string, which may contain several
// statements. Facts are immutable and shared between goroutines and sessions, except for the atomic
// flags that RefuseStandby and SetPrecedesCurrval set. variants.go derives Facts that include knowledge
// from elsewhere, such as the catalog.
type Facts struct {
	Statements int    // Statements is 0 for an empty or unparsed query.
	Kind       Kind   // Kind is the kind of the first statement.
	Traits     Traits // Traits combines the traits of all statements.
	Pin        Pin    // Pin comes from the first statement that has one.
	State      State  // State is the session state that the query may create, apart from settings.
	Tag        string // Tag is the command tag of a single BEGIN, COMMIT or ROLLBACK without AND CHAIN, or "".

	Advisory Advisory // Advisory is set if the query is only a call of an advisory lock function.
	// LookupColumns are the columns that a single-table SELECT, UPDATE or DELETE compares with one
	// value each.
	LookupColumns []string
	InsertsValues bool // InsertsValues is set for an INSERT ... VALUES without a subquery.
	// OnlySetsLocally is set if the query does nothing but set parameters for its transaction, to values that it
	// contains. Running it again in another transaction has the same effect.
	OnlySetsLocally bool
	// OnlyClearsSession is set if the query is empty, or only removes state from its session, as the reset of a
	// connection pool does. Its result does not depend on any data.
	OnlyClearsSession bool
	// OnlyChangesSession is like OnlyClearsSession, but also allows SET and set_config with given values.
	OnlyChangesSession bool
	// Resets has the statements of the query if all of them are a SessionReset, and is otherwise nil.
	Resets []SessionReset
	// StartsWithoutSnapshot is set if the first statement takes no snapshot, as LOCK and SET do not.
	StartsWithoutSnapshot bool
	// Opening says what comes first in the query, of the things that the time of a snapshot concerns.
	Opening Opening

	PIDColumns []PIDColumn // PIDColumns are the result columns that pgherd must correct.

	Modes // Modes come from BEGIN, SET TRANSACTION or SET SESSION CHARACTERISTICS.

	// ExclusiveDatabases lists the databases that must have no other connections, as for DROP DATABASE.
	ExclusiveDatabases []string
	ExclusiveDatabase  string // ExclusiveDatabase is the first of them, or "".
	TerminatesSessions bool   // TerminatesSessions is set for DROP DATABASE ... WITH (FORCE).
	// Concurrent is set for a single statement that waits for the server's other transactions instead of locking them
	// out, as CREATE INDEX CONCURRENTLY does.
	Concurrent bool
	// AwaitsLockers is set if such a statement waits only for the transactions that have locked the first of its Tables,
	// or the table of that index. The others wait for older snapshots.
	AwaitsLockers bool
	// ReplacesIndexes is set if such a statement waits for older snapshots, and then drops indexes, as REINDEX does.
	ReplacesIndexes bool

	Executes      []string       // Executes lists the prepared statements that EXECUTE names, in order.
	Tables        []Table        // Tables lists each named relation once. It excludes the names of WITH queries.
	Functions     []Function     // Functions lists each function called by name once, including built-in ones.
	IndirectCalls []IndirectCall // IndirectCalls lists each named operator and type once.
	Fields        []Field        // Fields lists each name that is selected from a value once.
	Words         []string       // Words lists each token of a statement in newer syntax once, except for constants; see Opaque.

	Hint Hint // Hint comes from a comment before the first statement.

	shared *sharedState // shared is common to all variants. It is nil if no Parser created the facts.
}

// Table is a relation as a statement names it.
type Table struct {
	Schema, Name string // Schema is "" if the name is unqualified.
	Written      bool   // Written is set for the target of INSERT, COPY FROM, DDL and so on.
}

// Function is a function as a statement calls it.
type Function struct {
	Schema, Name string // Schema is "" if the name is unqualified.
	Args         int    // Args is the number of arguments in the call.
	// BuiltIn is set if PostgreSQL has a function of this name. An unqualified call may still resolve
	// to another function.
	BuiltIn bool
}

// IndirectCall is an operator or a type that a statement names. Using either may call functions.
type IndirectCall struct{ Schema, Name string }

// NamesObjects reports whether the query has a name that the catalog may have.
func (f *Facts) NamesObjects() bool {
	return len(f.Tables)+len(f.Functions)+len(f.IndirectCalls)+len(f.Fields)+len(f.Words) > 0
}

// ReadOnly reports whether a hot standby may run the query: it neither writes nor needs the primary,
// and no standby has rejected it.
func (f *Facts) ReadOnly() bool {
	return !f.Traits.Has(Writes) && !f.Traits.Has(Serializable) && !f.Traits.Has(PrimaryOnly) && !f.StandbyRefused()
}

// MayCommit reports whether the query may leave something that other sessions must see once it has committed. That
// includes the locks by which they learn of a commit.
func (f *Facts) MayCommit() bool { return f.Traits.Has(Writes) && !f.Traits.Has(NoCommit) }

// Traits is a set of properties of a query.
type Traits uint32

const (
	Writes       Traits = 1 << iota // Writes means that the query is not provably a read.
	Begins                          // Begins opens a transaction block, as COMMIT AND CHAIN also does.
	Ends                            // Ends is COMMIT, ROLLBACK or PREPARE TRANSACTION, but not ROLLBACK TO.
	ReadOnlyTx                      // ReadOnlyTx means that the opened block is READ ONLY.
	Serializable                    // Serializable requests SERIALIZABLE, which a hot standby rejects.
	Locks                           // Locks is LOCK or a row lock, such as FOR UPDATE or FOR SHARE.
	// SessionState may create state that outlives the transaction. Pin covers the state that cannot be
	// replayed.
	SessionState
	MultiStatement // MultiStatement means that there is more than one statement.
	PrimaryOnly    // PrimaryOnly does not write, but a standby would give a different result.
	Configures     // Configures calls set_config, possibly for the whole session.
	// Releases may remove the reason for a Pin: DROP, CLOSE, UNLISTEN, DISCARD or pg_advisory_unlock.
	Releases
	Prepares // Prepares is PREPARE, DEALLOCATE or DISCARD ALL; see Details.PrepareCommands.
	// CatalogDecides means that Writes is set only because of functions that are not built in.
	CatalogDecides
	// TransactionBound depends on the current transaction or backend, as now(), txid_current() and
	// pg_backend_pid() do.
	TransactionBound
	Cursors    // Cursors is DECLARE, FETCH, MOVE or CLOSE.
	Savepoints // Savepoints is SAVEPOINT, RELEASE or ROLLBACK TO.
	// Redefines may invalidate the cached catalog of functions, views and unlogged tables.
	Redefines
	// NodeLocal means that PrimaryOnly is set only because the result describes the node, as for SHOW
	// or pg_is_in_recovery.
	NodeLocal
	Sequences // Sequences calls currval or lastval.
	// NoCommit means that Writes is set only because of the session's state or the transaction's mode, as for PREPARE
	// and BEGIN READ WRITE. See Facts.MayCommit.
	NoCommit
	// SessionOnly implies NoCommit, and means that any node can run the query for a session that has no state on the
	// primary, as for DISCARD ALL. See Facts.ForStatelessSession.
	SessionOnly
)

// join combines t with the traits of another part of the query. If either part definitely has Writes or
// PrimaryOnly, the result loses its qualifiers, such as CatalogDecides or NodeLocal.
func (t Traits) join(other Traits) Traits {
	all := t | other
	for _, pair := range [...]struct{ trait, only Traits }{{Writes, CatalogDecides}, {Writes, NoCommit}, {Writes, SessionOnly}, {PrimaryOnly, NodeLocal}} {
		definite := func(t Traits) bool { return t.Has(pair.trait) && !t.Has(pair.only) }
		if definite(t) || definite(other) {
			all &^= pair.only
		}
	}
	return all
}

// Has reports whether all traits in want are set.
func (t Traits) Has(want Traits) bool { return t&want == want }

// String lists the traits that are set, joined by "+". It omits NoCommit and SessionOnly, so that EXPLAIN ROUTE keeps
// its values.
func (t Traits) String() string {
	names := [...]string{"writes", "begins", "ends", "read-only-tx", "serializable", "locks", "session-state", "multi", "primary-only", "configures", "releases", "prepares",
		"catalog-decides", "transaction-bound", "cursors", "savepoints", "redefines", "whereabouts", "sequences"}
	var set []string
	for i, name := range names {
		if t&(1<<i) != 0 {
			set = append(set, name)
		}
	}
	return strings.Join(set, "+")
}

// Pin is the reason why a session must keep its server connection after a statement.
type Pin uint8

const (
	PinNone         Pin = iota
	PinTempTable        // PinTempTable is a temporary table, view, sequence, type or function.
	PinAdvisoryLock     // PinAdvisoryLock is a session-level advisory lock.
	PinHoldCursor       // PinHoldCursor is DECLARE ... WITH HOLD.
	PinListen           // PinListen is LISTEN.
	PinPrepare          // PinPrepare is an SQL-level PREPARE whose name causes a conflict.
	PinSessionSet       // PinSessionSet is a setting that pgherd cannot read back.
	PinLoad             // PinLoad is LOAD.
	PinProcess          // PinProcess is state that no reset clears; it lasts until the backend exits.
	PinStatement        // PinStatement is a prepared statement too large to store for another connection.
	PinUnknownCode      // PinUnknownCode is code whose side effects are unknown until the catalog has been read.
)

// String returns the reason as the admin console shows it.
func (p Pin) String() string {
	return [...]string{"none", "temporary table", "advisory lock", "holdable cursor", "listen", "prepare", "session set", "load", "process state", "large statement", "unknown code"}[p]
}

// State returns the kind of session state that causes the pin.
func (p Pin) State() State {
	return [...]State{PinTempTable: StateTemporary, PinAdvisoryLock: StateLocks, PinHoldCursor: StateCursors, PinListen: StateChannels,
		PinPrepare: StatePrepared, PinSessionSet: StateHidden, PinLoad: StateHidden, PinProcess: StateProcess, PinStatement: 0, PinUnknownCode: 0}[p]
}

// PinOf returns the pin for the given session state. If several kinds are set, it returns the first
// matching pin.
func PinOf(left State) Pin {
	for p := PinNone + 1; p <= PinStatement; p++ {
		if left.Has(p.State()) {
			return p
		}
	}
	return PinNone
}

// Kind is the type of a statement, named after PostgreSQL's commands.
type Kind uint8

const (
	Unknown Kind = iota // Unknown is a query that the grammar rejected or that was too large to parse.
	Empty
	Select // Select includes TABLE, VALUES and WITH ... SELECT.
	Insert
	Update
	Delete
	Merge
	CopyFrom
	CopyTo
	Begin // Begin includes START TRANSACTION.
	Commit
	Rollback
	Savepoint
	Release
	RollbackTo
	PrepareTransaction
	CommitPrepared
	RollbackPrepared
	Set
	Reset
	Show
	Explain
	Prepare
	Execute
	Deallocate
	Discard
	Declare
	Fetch // Fetch includes MOVE.
	Close
	Listen
	Unlisten
	Notify
	Lock
	DDL
	Call
	Do
	Vacuum // Vacuum includes ANALYZE.
	Utility
)

// String returns the kind's name in lower case.
func (k Kind) String() string {
	return [...]string{
		"unknown", "empty", "select", "insert", "update", "delete", "merge",
		"copy from", "copy to", "begin", "commit", "rollback", "savepoint", "release",
		"rollback to", "prepare transaction", "commit prepared", "rollback prepared",
		"set", "reset", "show", "explain", "prepare", "execute", "deallocate", "discard",
		"declare", "fetch", "close", "listen", "unlisten", "notify", "lock", "ddl",
		"call", "do", "vacuum", "utility",
	}[k]
}

// unknownFacts returns the facts of a query that was not, or could not be, parsed.
func unknownFacts() *Facts { return &Facts{Kind: Unknown, Traits: Writes, shared: new(sharedState)} }
