package catalog

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/nodetree"
	"github.com/pgherd/pgherd/sql"
)

// PostgreSQL stores policies, defaults and SQL-standard function bodies as node trees. Its functions that print
// them as SQL lock the tables, and so wait for every migration. This file instead translates a tree into short SQL
// that calls the same built-in functions and uses the same relations. pg_depend has the user-defined functions.

// nodeTree is the language of a function whose source is a node tree.
const nodeTree = "node tree"

// unknownTree is the translation of a tree that cannot be read. The function executes any query.
var unknownTree = callOf("query_to_xml", "")

// callOf returns a statement that calls one of PostgreSQL's functions. It is only analyzed, and never sent to a server.
func callOf(function, arguments string) string {
	return "SELECT " + pgx.Identifier{"pg_catalog", function}.Sanitize() + "(" + arguments + ")"
}

// treeUses lists what a tree uses. Objects are identified by their OIDs, as text.
type treeUses struct {
	calls            []treeCall
	relations        []string
	writes, locks    bool
	clock, malformed bool
}

type treeCall struct{ function, arguments string }

// translateTrees replaces each tree with its translation.
func translateTrees(ctx context.Context, conn *pgconn.PgConn, trees []*string) error {
	if len(trees) == 0 {
		return nil
	}
	all := make([]treeUses, len(trees))
	functions, relations := map[string]routing.Name{}, map[string]routing.Name{}
	for i, text := range trees {
		tree, err := nodetree.Parse(*text, false)
		all[i].malformed = err != nil
		if err == nil {
			all[i].add(tree)
		}
		for _, call := range all[i].calls {
			functions[call.function] = routing.Name{}
		}
		for _, oid := range all[i].relations {
			relations[oid] = routing.Name{}
		}
	}
	_, err := queryRows(ctx, conn, sql.CatalogObjectNames, func(row pgx.CollectableRow) (isRelation bool, err error) {
		var oid string
		var n routing.Name
		err = row.Scan(&isRelation, &oid, &n.Schema, &n.Name)
		if isRelation {
			relations[oid] = n
		} else {
			functions[oid] = n
		}
		return isRelation, err
	}, arrayLiteral(slices.Collect(maps.Keys(functions))), arrayLiteral(slices.Collect(maps.Keys(relations))))
	for i := range trees {
		*trees[i] = all[i].translate(functions, relations)
	}
	return err
}

func (u *treeUses) add(n *nodetree.Node) {
	switch n.Kind {
	case "FUNCEXPR":
		if id := n.Get("funcid"); len(id.OIDs()) == 1 && id.OIDs()[0] < sql.FirstUserOID {
			u.calls = append(u.calls, treeCall{id.Word, argumentsOf(n.Get("args"))})
		}
	case "RTE", "RANGETBLENTRY":
		if id := n.Get("relid"); len(id.OIDs()) == 1 {
			u.relations = append(u.relations, id.Word)
		}
	case "QUERY":
		u.writes = u.writes || n.Get("commandType").Word != "1"
		u.locks = u.locks || n.Get("hasForUpdate").Word == "true"
	case "SQLVALUEFUNCTION": // The operations from CURRENT_DATE to LOCALTIMESTAMP have the numbers 0 to 8.
		u.clock = u.clock || (len(n.Get("op").Word) == 1 && n.Get("op").Word != "9")
	}
	for i := range n.Items {
		u.add(&n.Items[i])
	}
}

// argumentsOf writes an argument list. It keeps a text constant in the first place and the Boolean constants, on
// which the effects of set_config and current_setting depend.
func argumentsOf(list *nodetree.Node) string {
	const boolType, textType = "16", "25"
	arguments := make([]string, len(list.Items))
	for i := range list.Items {
		n := &list.Items[i]
		if n.Kind == "RELABELTYPE" {
			n = n.Get("arg")
		}
		value, typ := n.Get("constvalue").Word, n.Get("consttype").Word
		isText := typ == textType || typ == "1043"
		switch {
		case typ == boolType && strings.Trim(value, "0 ") == "1":
			arguments[i] = "true"
		case isText && i == 0:
			arguments[i] = "'" + strings.ReplaceAll(decodeRuleConstant(value), "'", "''") + "'"
		default:
			arguments[i] = "unknown"
		}
	}
	return strings.Join(arguments, ", ")
}

func (u *treeUses) translate(functions, relations map[string]routing.Name) string {
	if u.malformed {
		return unknownTree
	}
	var statements []string
	for _, call := range u.calls {
		statements = append(statements, callOf(functions[call.function].Name, call.arguments))
	}
	verb := "TABLE "
	if u.writes || u.locks {
		verb = "DELETE FROM "
	}
	for _, oid := range u.relations {
		statements = append(statements, verb+pgx.Identifier{relations[oid].Schema, relations[oid].Name}.Sanitize())
	}
	if u.clock {
		statements = append(statements, callOf("now", ""))
	}
	slices.Sort(statements)
	return strings.Join(slices.Compact(statements), "; ")
}
