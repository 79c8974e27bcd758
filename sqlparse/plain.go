package sqlparse

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// Frameworks generate statements whose shapes hardly ever repeat, but which use little of the grammar. plainReader finds
// the facts of those in a small fraction of the time that a parse tree takes. It accepts only a part of what PostgreSQL's
// parser does, and gives up at any other token. Its facts are the parser's, except that the operators and types
// have another order, and may include a further one.

const (
	maxPlainDepth = 32 // maxPlainDepth limits the nesting of expressions.
	maxPlainNames = 64 // maxPlainNames limits the relations, functions, operators and types, whose lists are searched linearly.
)

type plainReader struct {
	shapeCursor
	analyzer
	depth int
}

// readPlain returns the facts of an exact shape without a hint, or nil if that needs the parser.
func readPlain(shape []byte) *Facts {
	r := plainReader{shapeCursor: shapeCursor{rest: string(shape)}}
	r.advance()
	v := r.statement()
	r.accept(";")
	if r.gaveUp || r.token != "" {
		return nil
	}
	v.tables, v.functions, v.indirectCalls, v.fields = r.tables, r.functions, r.indirectCalls, r.resolveFields()
	v.cloneNames()
	return mergeStmtFacts([]stmtFacts{v})
}

// cloneNames keeps cached facts from holding on to the whole shape.
func (v *stmtFacts) cloneNames() {
	for i, t := range v.tables {
		v.tables[i].Schema, v.tables[i].Name = strings.Clone(t.Schema), strings.Clone(t.Name)
	}
	for i, f := range v.functions {
		v.functions[i].Schema, v.functions[i].Name = strings.Clone(f.Schema), strings.Clone(f.Name)
	}
	for i, c := range v.indirectCalls {
		v.indirectCalls[i] = IndirectCall{strings.Clone(c.Schema), strings.Clone(c.Name)}
	}
	for i, column := range v.lookupColumns {
		v.lookupColumns[i] = strings.Clone(column)
	}
}

func (r *plainReader) statement() stmtFacts {
	if r.accept("with") {
		r.eachItem(r.withQuery)
		r.giveUpIf(!slices.Contains([]string{"select", "insert", "update", "delete"}, r.token))
	}
	verb := r.token
	r.advance()
	switch verb {
	case "select":
		lookups := r.query()
		return r.factsOf(Select, 0, lookups, 1)
	case "insert":
		r.insert()
		v := r.classifyQuery(Insert, Writes)
		v.insertsValues = r.selects == 1
		return v
	case "update":
		r.relation(true)
		r.assignments()
		lookups := r.where()
		r.returning()
		return r.factsOf(Update, Writes, lookups, 0)
	case "delete":
		r.require("from")
		r.relation(true)
		lookups := r.where()
		r.returning()
		return r.factsOf(Delete, Writes, lookups, 0)
	case "savepoint":
		return r.savepoint(pg.TransactionStmtKind_TRANS_STMT_SAVEPOINT)
	case "release":
		r.require("savepoint")
		return r.savepoint(pg.TransactionStmtKind_TRANS_STMT_RELEASE)
	case "rollback":
		r.require("to", "savepoint")
		return r.savepoint(pg.TransactionStmtKind_TRANS_STMT_ROLLBACK_TO)
	}
	r.giveUp()
	return stmtFacts{}
}

// withQuery reads one SELECT of a WITH clause. Its name hides a relation only afterward.
func (r *plainReader) withQuery() {
	name := r.name()
	if r.accept("(") {
		r.columnNames()
	}
	r.require("as")
	if r.accept("not") {
		r.require("materialized")
	} else {
		r.accept("materialized")
	}
	r.require("(")
	r.subquery()
	r.hasWith = true
	r.scope = append(r.scope, name)
	r.limitNames()
}

// factsOf returns the facts of a statement that has no subquery if it has ownSelects SELECTs.
func (r *plainReader) factsOf(kind Kind, base Traits, lookups []string, ownSelects int) stmtFacts {
	v := r.classifyQuery(kind, base)
	if r.selects == ownSelects {
		v.lookupColumns = lookups
	}
	return v
}

func (r *plainReader) savepoint(kind pg.TransactionStmtKind) stmtFacts {
	r.name()
	return classifyTransaction(&pg.TransactionStmt{Kind: kind})
}

// query reads a SELECT after its first word. It returns the lookup columns, if the query has one table.
func (r *plainReader) query() (lookups []string) {
	r.selects++
	r.accept("distinct")
	r.eachItem(r.resultColumn)
	oneTable := false
	if r.accept("from") {
		oneTable = r.sources()
	}
	lookups = r.where()
	if r.accept("group") {
		r.require("by")
		r.expressions()
	}
	if r.accept("having") {
		r.expression()
	}
	if r.accept("order") {
		r.require("by")
		r.eachItem(r.sortKey)
	}
	if r.accept("limit") {
		limit := r.expression()
		r.giveUpIf(!limit.isGiven) // The parser lists its names after those of OFFSET.
	}
	if r.accept("offset") {
		r.expression()
	}
	if r.accept("for") {
		r.lockingClause()
	}
	if !oneTable {
		return nil
	}
	return lookups
}

func (r *plainReader) resultColumn() {
	if r.accept("*") || r.acceptQualifiedStar() {
		return
	}
	r.expression()
	if r.accept("as") || r.atIdentifier() {
		r.label()
	}
}

// acceptQualifiedStar skips t.* if that follows.
func (r *plainReader) acceptQualifiedStar() bool {
	if !strings.HasPrefix(r.rest, ". *") {
		return false
	}
	r.name()
	r.require(".", "*")
	return true
}

func (r *plainReader) where() (lookups []string) {
	if !r.accept("where") {
		return nil
	}
	return r.expression().lookups
}

func (r *plainReader) sortKey() {
	r.expression()
	r.acceptAny("asc", "desc")
	if r.accept("nulls") {
		r.requireAny("first", "last")
	}
}

func (r *plainReader) lockingClause() {
	r.traits |= Writes | Locks
	r.requireAny("update", "share")
	if r.accept("skip") {
		r.require("locked")
	} else {
		r.accept("nowait")
	}
}

// sources reads the list after FROM, and reports whether it is one relation.
func (r *plainReader) sources() (oneTable bool) {
	joined := false
	count := r.eachItem(func() {
		oneTable = r.source()
		for r.acceptJoin() {
			joined = true
			r.source()
			r.joinCondition()
		}
	})
	return oneTable && !joined && count == 1
}

// source reads a relation or a subquery, and reports whether it was a relation.
func (r *plainReader) source() (isRelation bool) {
	if !r.accept("(") {
		r.relation(false)
		return true
	}
	r.subquery()
	r.addQualifier(r.alias(), FromRow)
	return false
}

func (r *plainReader) acceptJoin() bool {
	switch {
	case r.acceptAny("left", "right", "full"):
		r.accept("outer")
	case r.accept("inner"):
	case r.token != "join":
		return false
	}
	r.require("join")
	return true
}

func (r *plainReader) joinCondition() {
	if r.accept("using") {
		r.require("(")
		r.columnNames()
		return
	}
	r.require("on")
	r.expression()
}

// relation reads a relation and its alias.
func (r *plainReader) relation(written bool) {
	r.relationName(written)
	r.addQualifier(r.alias(), FromTable)
}

func (r *plainReader) relationName(written bool) {
	t := Table{Name: r.name(), Written: written}
	if r.accept(".") {
		t.Schema, t.Name = t.Name, r.label()
	}
	if written || !r.namesWithQuery(t.Schema, t.Name) {
		r.addTable(t)
	}
	r.noteSystemRelation(t.Schema, t.Name)
	r.addQualifier(t.Name, FromTable)
	r.limitNames()
}

func (r *plainReader) limitNames() {
	r.giveUpIf(len(r.tables)+len(r.scope)+len(r.functions)+len(r.indirectCalls) > maxPlainNames)
}

// alias returns "" if there is none.
func (r *plainReader) alias() string {
	if r.accept("as") || r.atIdentifier() {
		return r.name()
	}
	return ""
}

// columnNames reads a list of them after its opening parenthesis.
func (r *plainReader) columnNames() {
	r.eachItem(func() { r.name() })
	r.require(")")
}

// subquery reads one after its opening parenthesis.
func (r *plainReader) subquery() {
	r.depth++
	r.giveUpIf(r.depth > maxPlainDepth)
	r.require("select")
	if !r.gaveUp {
		r.query()
	}
	r.require(")")
	r.depth--
}

// insert reads an INSERT with VALUES after its first word.
func (r *plainReader) insert() {
	r.require("into")
	r.relationName(true)
	if r.accept("(") {
		r.columnNames()
	}
	r.require("values")
	r.selects++ // The parser represents VALUES as a SELECT.
	r.eachItem(func() {
		r.require("(")
		r.eachItem(r.columnValue)
		r.require(")")
	})
	if r.accept("on") {
		r.onConflict()
	}
	r.returning()
}

func (r *plainReader) onConflict() {
	r.require("conflict")
	if r.accept("(") {
		r.columnNames()
	}
	r.require("do")
	if r.accept("nothing") {
		return
	}
	r.require("update")
	r.assignments()
	r.where()
}

func (r *plainReader) assignments() {
	r.require("set")
	r.eachItem(func() {
		r.name()
		r.require("=")
		r.columnValue()
	})
}

func (r *plainReader) columnValue() {
	if !r.accept("default") {
		r.expression()
	}
}

func (r *plainReader) returning() {
	if r.accept("returning") {
		r.eachItem(r.resultColumn)
	}
}
