package sqlparse

import (
	"strings"
)

// Facts are what routing and session tracking know of one query string, which may
// hold several statements. They are immutable and shared between goroutines and
// sessions, except for what RefuseStandby remembers, which is atomic. See variants.go for
// facts of the same text under what somebody else knows of it.
type Facts struct {
	Statements int    // 0 for an empty query, and for one that wasn't parsed
	Kind       Kind   // of the first statement
	Traits     Traits // of all statements together
	Pin        Pin    // of the first statement that has one
	State      State  // what the text may leave in its session, beside settings
	Tag        string // command tag of a single BEGIN, COMMIT or ROLLBACK; "" otherwise and for AND CHAIN

	Advisory Advisory // what it does to advisory locks, if it does nothing else
	Lookup   []string // the columns that it wants to have one value each, if it is a SELECT, UPDATE or DELETE of one table
	Values   bool     // it is an INSERT of VALUES, with no query in it

	PIDColumns []PIDColumn // result columns that pgherd corrects

	Modes // that BEGIN, SET TRANSACTION or SET SESSION CHARACTERISTICS names

	Deserted  string     // the database that nobody else may be in while DROP DATABASE or such works on it
	Executes  []string   // the prepared statements that EXECUTE names, in order
	Tables    []Table    // every relation that is named, each once; not the names of WITH
	Functions []Function // every function that is called by name, each once, built-in or not
	Implied   []Implied  // operators and types, each once: they may call others

	Hint Hint // from a comment in front of the first statement

	shared *shared // with the variants; nil for facts that no Parser made
}

// Table is a relation as a statement names it.
type Table struct {
	Schema, Name string // Schema is "" where the search path decides
	Written      bool   // the target of INSERT, COPY FROM and such, or of DDL
}

// Function is a function as a statement calls it.
type Function struct {
	Schema, Name string // Schema is "" where the search path decides
	Args         int    // how many arguments stand there
	BuiltIn      bool   // PostgreSQL has one of that name; without a schema another may be meant
}

// Implied is an operator or a type as a statement names it.
type Implied struct{ Schema, Name string }

// ReadOnly says whether a hot standby may run the text: it neither writes nor needs
// the primary, and no standby has refused it.
func (f *Facts) ReadOnly() bool {
	return !f.Traits.Has(Writes) && !f.Traits.Has(Serializable) && !f.Traits.Has(PrimaryOnly) && !f.StandbyRefused()
}

// Traits is a set of properties.
type Traits uint32

const (
	Writes           Traits = 1 << iota // not provably a read
	Begins                              // opens a transaction block, also COMMIT AND CHAIN
	Ends                                // ends one: COMMIT, ROLLBACK, PREPARE TRANSACTION; not ROLLBACK TO
	ReadOnlyTx                          // the block it opens is READ ONLY
	Serializable                        // asks for SERIALIZABLE, which a hot standby refuses
	Locks                               // row locks (FOR UPDATE, FOR SHARE ...) or LOCK
	SessionState                        // leaves state that outlives the transaction, or may; see Pin for what can't be replayed
	MultiStatement                      // more than one statement
	PrimaryOnly                         // writes nothing, but is the primary's: a standby's answer would differ
	Configures                          // calls set_config, not provably for the transaction only
	Releases                            // may end the reason of a Pin: DROP, CLOSE, UNLISTEN, DISCARD, pg_advisory_unlock
	Prepares                            // PREPARE, DEALLOCATE or DISCARD ALL is in it; see Namings
	CatalogDecides                      // Writes is only set because of functions that are not built in
	TransactionBound                    // asks for what belongs to the transaction, its start or its server: now(), txid_current(), pg_backend_pid()
	Cursors                             // DECLARE, FETCH, MOVE or CLOSE
	Savepoints                          // SAVEPOINT, RELEASE or ROLLBACK TO
	Redefines                           // may change what a catalog said of functions, views or unlogged tables
	Whereabouts                         // PrimaryOnly is only set because the answer tells of its node (SHOW, pg_is_in_recovery)
	Sequences                           // asks for what nextval gave the session: currval, lastval
)

// join adds the traits of another part of the text. What one of them is for sure, the
// whole is.
func (t Traits) join(other Traits) Traits {
	all := t | other
	for _, doubt := range [...]struct{ trait, only Traits }{{Writes, CatalogDecides}, {PrimaryOnly, Whereabouts}} {
		surely := func(t Traits) bool { return t.Has(doubt.trait) && !t.Has(doubt.only) }
		if surely(t) || surely(other) {
			all &^= doubt.only
		}
	}
	return all
}

// Has says whether all of want are set.
func (t Traits) Has(want Traits) bool { return t&want == want }

// String lists the traits that are set, joined by "+".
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

// Pin is why a session must keep its server after the statement.
type Pin uint8

const (
	PinNone         Pin = iota
	PinTempTable        // a temporary table, view, sequence, type or function
	PinAdvisoryLock     // a session-level advisory lock
	PinHoldCursor       // DECLARE ... WITH HOLD
	PinListen           // LISTEN
	PinPrepare          // SQL-level PREPARE of a name that is in the way
	PinSessionSet       // settings that can't be found out
	PinLoad             // LOAD
	PinProcess          // what no reset takes back: it ends with the server
	PinStatement        // a prepared statement too large to be kept for another server
)

// String is the reason as the console shows it.
func (p Pin) String() string {
	return [...]string{"none", "temporary table", "advisory lock", "holdable cursor", "listen", "prepare", "session set", "load", "process state", "large statement"}[p]
}

// State is the kind of what a session keeps its server for.
func (p Pin) State() State {
	return [...]State{PinTempTable: StateTemporary, PinAdvisoryLock: StateLocks, PinHoldCursor: StateCursors, PinListen: StateChannels,
		PinPrepare: StateNames, PinSessionSet: StateHidden, PinLoad: StateHidden, PinProcess: StateProcess, PinStatement: 0}[p]
}

// PinOf is the pin for what is left in a session, of several kinds the first.
func PinOf(left State) Pin {
	for p := PinNone + 1; p <= PinStatement; p++ {
		if left.Has(p.State()) {
			return p
		}
	}
	return PinNone
}

// Kind is what sort of statement it is, after PostgreSQL's commands.
type Kind uint8

const (
	Unknown Kind = iota // the grammar refused it, or it was too large to try
	Empty
	Select // also TABLE, VALUES and WITH ... SELECT
	Insert
	Update
	Delete
	Merge
	CopyFrom
	CopyTo
	Begin // also START TRANSACTION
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
	Fetch // also MOVE
	Close
	Listen
	Unlisten
	Notify
	Lock
	DDL
	Call
	Do
	Vacuum // also ANALYZE
	Utility
)

// String is the kind's name in lower case.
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

// unknown are the facts of a text that wasn't or couldn't be parsed.
func unknown() *Facts { return &Facts{Kind: Unknown, Traits: Writes, shared: new(shared)} }
