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

// Opening is a value of Facts.Opening.
type Opening uint8

const (
	OpensUnknown  Opening = iota // The query was not parsed.
	OpensNothing                 // It has only statements such as SET and SAVEPOINT.
	OpensWithLock                // LOCK comes first.
	OpensOther                   // A statement that takes a snapshot or ends the transaction comes first.
)

func openingOf(stmts []stmtFacts) Opening {
	for _, v := range stmts {
		switch v.kind {
		case Lock:
			return OpensWithLock
		case Begin, Savepoint, Release, RollbackTo, Set, Reset, Show, Fetch, Listen, Unlisten, Notify, Utility:
		default:
			return OpensOther
		}
	}
	return OpensNothing
}

// leadingWord returns the first word of a query in lower case.
func leadingWord(sql []byte) string {
	word, _ := cutWord(sql)
	return word
}

// cutWord skips comments, white space and semicolons, and returns the next word in lower case and what follows it.
func cutWord(sql []byte) (word string, rest []byte) {
	for len(sql) > 0 {
		size := lex.CommentSize(sql)
		if charClasses[sql[0]] == classSpace || sql[0] == ';' {
			size = 1
		}
		if size == lex.Unterminated {
			return "", nil
		}
		if size == 0 {
			break
		}
		sql = sql[size:]
	}
	end := 0
	for end < len(sql) && end <= maxNameLength && isIdentChar(sql[end]) {
		end++
	}
	return strings.ToLower(string(sql[:end])), sql[end:]
}

// SplitBeforeSnapshot returns the offset after the leading statements of sql that run without a snapshot. It stops after
// one that ends its transaction, or after RESET, which pgherd completes at the end of a query. It returns 0 if there are
// no such statements, if no other statement follows, or if sql has an unterminated token.
func SplitBeforeSnapshot(sql string) (n int) {
	text := []byte(sql)
	n, _ = FindFirstSnapshot(text)
	if n > 0 && len(text) <= MaxQueryLength {
		var s scanner
		s.scan(text)
		if s.certainty == scanFailed {
			return 0
		}
	}
	return n
}

// FindFirstSnapshot is SplitBeforeSnapshot for the beginning of a query, which must not end within a word. found is false
// if that beginning has no statement that takes a snapshot.
func FindFirstSnapshot(sql []byte) (n int, found bool) {
	for s, ended := (scanner{in: sql}), false; ; {
		verb, rest := cutWord(sql[s.at:])
		switch {
		case verb == "" && len(rest) == 0:
			return 0, false
		case !slices.Contains(snapshotlessWords, verb):
			return n, true
		}
		start := len(sql) - len(rest)
		for s.at = start; s.at < len(sql) && sql[s.at] != ';' && s.certainty != scanFailed; {
			s.scanToken()
		}
		if s.at >= len(sql) || s.certainty == scanFailed {
			return 0, false
		}
		second, rest := cutWord(sql[start:s.at])
		toSavepoint := second == "to" || leadingWord(rest) == "to"
		s.scanToken()
		if !ended {
			n = s.at
		}
		ended = ended || verb == "reset" || (slices.Contains(endingWords, verb) && !toSavepoint)
	}
}
