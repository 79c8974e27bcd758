package depends

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
)

// Request is a statement to analyze.
type Request struct {
	SQL   []byte   // SQL is the text of one statement, in the session's client_encoding.
	Types []uint32 // Types has the parameter type OIDs of the Parse message. The server infers those that are 0 or missing.
}

// Scope is everything about a session that decides what a statement's names mean.
type Scope struct {
	Database, User string        // Database and User are those of the session's pool.Key.
	Settings       pool.Settings // Settings are the ParserSettings of the session, which include its role.
	// Defaults are the defaults of the role and the database that the session got at its login; see
	// pool.Settings.RoleDefaults. A connection with other defaults cannot analyze for the session.
	Defaults pool.Settings
}

// Stamp says how new the catalog was, at least, when an analysis began.
type Stamp struct {
	Stream  uint64      // Stream identifies the WAL stream. This package does not interpret it.
	Visible cluster.LSN // Visible is a position up to which every commit was visible on the primary.
}

// Result says what a statement depends on. It is shared, and must not be modified.
//
// It describes one state of the catalog if no commit between Stamp.Visible and Until has changed the
// catalog, and it holds until the next such commit. That applies to a refusal too.
type Result struct {
	// Refusal says why the statement cannot be cached, as a sentence in lower case without a final
	// period. It is "" if the statement can be cached.
	Refusal string

	Database uint32   // Database is the database's OID. It is also set for a refusal.
	Files    []uint32 // Files has the sorted relfilenode numbers of all tables that the statement reads.
	Tables   []string // Tables has the sorted, schema-qualified names of those tables.
	// Catalogs has the files of the system catalogs that VACUUM FULL has rewritten. The WAL does not tell
	// them from tables, but a write to one is a change of the catalog.
	Catalogs []uint32

	Stamp Stamp // Stamp was taken before the analysis. The caller of Analyze sets it.
	// Until is the primary's WAL insert position after the analysis. The analysis may have seen catalog
	// changes up to there, so the Result proves nothing until the WAL has been decoded that far.
	Until cluster.LSN

	readsDates bool                   // readsDates is set if a constant or a parameter contains a date or a time.
	overridden []string               // overridden has the custom settings that the session must have set.
	newTrees   map[treeKey]parsedTree // newTrees has the trees for Trees.Keep.
	key        key                    // key is where a Cache keeps the Result.
}

// HasNewTrees reports whether the analysis has obtained trees that Trees.Keep should remember.
func (r *Result) HasNewTrees() bool { return r.newTrees != nil }

// AllowsText reports whether the text of one execution is free of constants such as 'now' and 'today',
// which the server replaces while it parses. It errs towards false, and does not allocate.
func (r *Result) AllowsText(sql []byte) bool { return !r.readsDates || !textMentionsClock(sql) }

// AllowsValue is AllowsText for the value of one parameter, in either format.
func (r *Result) AllowsValue(value []byte) bool { return !r.readsDates || !mentionsClock(value) }
