package depends

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/pgherd/pgherd/sql"
)

// maxRelations is the number of relations that a statement may read, including all partitions.
const maxRelations = 10000

// expansion is a relation and the context in which it is read.
type expansion struct {
	relation uint32
	inView   bool
}

// expandRelations checks the definitions of the views in u, and the row security policies of its tables.
// It reads them from the catalog, because the server would write its own expansion to the log, with all
// constants. Inside a view, the policies of another role may apply, so all of them count.
func (a *analysis) expandRelations(u *uses) error {
	unchecked := slices.DeleteFunc(u.relations.sorted(), func(oid uint32) bool { return a.expanded[expansion{oid, u.inView}] })
	for _, oid := range unchecked {
		a.expanded[expansion{oid, u.inView}] = true
	}
	rows, err := a.lookUp(sql.DependsExpansions, 3, unchecked, strconv.FormatBool(u.inView))
	if err != nil {
		return err
	}
	for _, r := range rows {
		view, policies, inner := r[1], r[2], newUses()
		inner.inView = u.inView || view != ""
		if err := a.addTree(inner, cmp.Or(view, policies)); err != nil {
			return err
		}
		if err := a.check(inner, false); err != nil {
			return err
		}
	}
	return nil
}

// findTables checks the relations that have been collected and their descendants, and records those that
// store rows in the result.
func (a *analysis) findTables() error {
	rows, err := a.lookUp(sql.DependsRelations, 7, a.relations.sorted())
	if err != nil {
		return err
	}
	if len(rows) > maxRelations {
		return refuse("the statement reads more than %d tables and partitions", maxRelations)
	}
	files := set{}
	for _, r := range rows {
		name, kind, persistence, file, heap, virtual := r[1], r[2], r[3], r.oid(4), r.flag(5), r.flag(6)
		what := ""
		switch {
		case r.oid(0) < sql.FirstUserOID:
			what = "is part of the system catalog"
		case kind == "S":
			what = "is a sequence"
		case kind == "f":
			what = "is a foreign table"
		case persistence == "t":
			what = "is temporary"
		case persistence != "p":
			what = "is unlogged"
		case virtual:
			what = "has a virtual generated column"
		case kind == "v", kind == "p":
			continue
		case kind != "r" && kind != "m", !heap, file == 0:
			what = "is not a table with the access method heap"
		default:
			files.add(file)
			a.result.Tables = append(a.result.Tables, name)
			continue
		}
		return refuse("the statement reads %s, which %s", name, what)
	}
	a.result.Files = files.sorted()
	slices.Sort(a.result.Tables)
	return nil
}
