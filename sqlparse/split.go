package sqlparse

import pg "github.com/pganalyze/pg_query_go/v5"

// SplitStatements returns the SQL of each statement in sql. If sql cannot be parsed, it is the only
// element.
func SplitStatements(sql string) []string {
	tree, err := parseChecked(sql)
	if err != nil {
		return []string{sql}
	}
	texts := make([]string, len(tree.Stmts))
	for i, s := range tree.Stmts {
		texts[i] = textOf(s, sql)
	}
	return texts
}

// SplitAfterTransactionEnd finds the first statement in sql that ends a transaction block. n is the
// offset after that statement and its semicolon, or 0 if there is no such statement or no statement
// follows it. first reports whether it is the first statement in sql.
func SplitAfterTransactionEnd(sql string) (n int, first bool) {
	tree, err := parseChecked(sql)
	if err != nil {
		return 0, false
	}
	for i, s := range tree.Stmts {
		if !endsBlock(s) {
			continue
		}
		if i+1 < len(tree.Stmts) {
			n = int(tree.Stmts[i+1].StmtLocation)
		}
		return n, i == 0
	}
	return 0, false
}

func endsBlock(s *pg.RawStmt) bool {
	n := s.Stmt.GetTransactionStmt()
	return n != nil && classifyTransaction(n).traits.Has(Ends)
}
