package sqlparse

import (
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/lex"
)

// These are the first words of the statements that run without a snapshot; see PlannedStmtRequiresSnapshot in
// PostgreSQL's pquery.c. Words suffice, so the same holds for a query that is too long or too new to parse.
var (
	endingWords       = []string{"commit", "end", "rollback", "abort"}
	snapshotlessWords = slices.Concat(endingWords, []string{"begin", "start", "savepoint", "release", "lock", "set",
		"reset", "show", "fetch", "move", "listen", "unlisten", "notify", "checkpoint", "wait"})
)

// startsWithoutSnapshot returns Facts.StartsWithoutSnapshot.
func startsWithoutSnapshot(sql []byte) bool {
	return slices.Contains(snapshotlessWords, leadingWord(sql))
}

// leadingWord returns the first word of a query in lower case.
func leadingWord(sql []byte) string {
	for len(sql) > 0 {
		size := lex.CommentSize(sql)
		if charClasses[sql[0]] == classSpace || sql[0] == ';' {
			size = 1
		}
		if size <= 0 {
			break
		}
		sql = sql[size:]
	}
	end := 0
	for end < len(sql) && end <= maxNameLength && isIdentChar(sql[end]) {
		end++
	}
	return strings.ToLower(string(sql[:end]))
}

// SplitBeforeSnapshot returns the offset after the leading statements of sql that run without a snapshot, or after
// the first of them that ends its transaction or is RESET, which pgherd completes at the end of a query. It returns 0 if there are none, or if no other statement follows.
func SplitBeforeSnapshot(sql string) (n int) {
	ended := false
	for code := tokenize(sql).skipAny(";"); !code.empty(); code = code.skipAny(";") {
		if !slices.Contains(snapshotlessWords, code.word(0)) {
			return n
		}
		statement, rest, found := code.cut(";")
		if found == "" {
			break
		}
		if !ended {
			n = code.list[len(statement.list)].start + 1
		}
		toSavepoint := statement.word(1) == "to" || statement.word(2) == "to"
		ended = ended || statement.word(0) == "reset" || (slices.Contains(endingWords, statement.word(0)) && !toSavepoint)
		code = rest
	}
	return 0
}
