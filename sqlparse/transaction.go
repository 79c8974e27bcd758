package sqlparse

import (
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// classifyTransaction classifies transaction control statements, from BEGIN to ROLLBACK PREPARED.
func classifyTransaction(n *pg.TransactionStmt) stmtFacts {
	switch n.Kind {
	case pg.TransactionStmtKind_TRANS_STMT_BEGIN:
		return stmtFacts{kind: Begin, traits: Begins | traitsOfModes(n.Options), tag: "BEGIN", modes: modesOf(n.Options)}
	case pg.TransactionStmtKind_TRANS_STMT_START:
		return stmtFacts{kind: Begin, traits: Begins | traitsOfModes(n.Options), tag: "START TRANSACTION", modes: modesOf(n.Options)}
	case pg.TransactionStmtKind_TRANS_STMT_COMMIT:
		return classifyCommitOrRollback(Commit, "COMMIT", n.Chain)
	case pg.TransactionStmtKind_TRANS_STMT_ROLLBACK:
		return classifyCommitOrRollback(Rollback, "ROLLBACK", n.Chain)
	case pg.TransactionStmtKind_TRANS_STMT_SAVEPOINT:
		return stmtFacts{kind: Savepoint, traits: Savepoints}
	case pg.TransactionStmtKind_TRANS_STMT_RELEASE:
		return stmtFacts{kind: Release, traits: Savepoints}
	case pg.TransactionStmtKind_TRANS_STMT_ROLLBACK_TO:
		return stmtFacts{kind: RollbackTo, traits: Savepoints}
	case pg.TransactionStmtKind_TRANS_STMT_PREPARE:
		return stmtFacts{kind: PrepareTransaction, traits: Writes | Ends}
	case pg.TransactionStmtKind_TRANS_STMT_COMMIT_PREPARED:
		return stmtFacts{kind: CommitPrepared, traits: Writes}
	case pg.TransactionStmtKind_TRANS_STMT_ROLLBACK_PREPARED:
		return stmtFacts{kind: RollbackPrepared, traits: Writes}
	}
	return stmtFacts{kind: Unknown, traits: Writes}
}

// classifyCommitOrRollback classifies COMMIT or ROLLBACK. AND CHAIN immediately opens the next block.
func classifyCommitOrRollback(kind Kind, tag string, chain bool) stmtFacts {
	if chain {
		return stmtFacts{kind: kind, traits: Ends | Begins}
	}
	return stmtFacts{kind: kind, traits: Ends, tag: tag}
}

// traitsOfModes returns the routing traits of the modes in BEGIN or SET TRANSACTION; modesOf returns
// the modes themselves. READ WRITE counts as a write even if a later READ ONLY overrides it, because a
// hot standby rejects it.
func traitsOfModes(options []*pg.Node) Traits {
	var t Traits
	for _, option := range options {
		value := option.GetDefElem().GetArg().GetAConst()
		switch option.GetDefElem().GetDefname() {
		case "transaction_isolation":
			if value.GetSval().GetSval() == "serializable" {
				t |= Serializable
			}
		case "transaction_read_only":
			if value.GetIval().GetIval() != 0 {
				t |= ReadOnlyTx
			} else {
				t |= sessionOnPrimary
			}
		}
	}
	if t.Has(Writes) {
		t &^= ReadOnlyTx
	}
	return t
}

// classifySet classifies SET and RESET. The assigned value does not matter here; see Details.Settings.
func classifySet(n *pg.VariableSetStmt) stmtFacts {
	switch strings.ToLower(n.Name) {
	case "transaction":
		return stmtFacts{kind: Set, traits: traitsOfModes(n.Args) &^ ReadOnlyTx, modes: modesOf(n.Args)}
	case "transaction snapshot": // An exported snapshot exists on only one node.
		return stmtFacts{kind: Set, traits: Writes}
	case "session characteristics":
		return stmtFacts{kind: Set, traits: SessionState | traitsOfModes(n.Args)&Serializable, modes: modesOf(n.Args)}
	case "transaction_isolation":
		return stmtFacts{kind: setKind(n), traits: Serializable}
	case "transaction_read_only", "transaction_deferrable":
		return stmtFacts{kind: setKind(n), traits: sessionOnPrimary}
	}
	v := stmtFacts{kind: setKind(n)}
	if n.IsLocal {
		if mattersAfterTransaction(strings.ToLower(n.Name)) {
			v.state = StateLocalSettings
		}
		return v
	}
	v.traits = SessionState
	if strings.EqualFold(n.Name, "seed") {
		v.pin = PinSessionSet
	}
	return v
}

func setKind(n *pg.VariableSetStmt) Kind {
	switch n.Kind {
	case pg.VariableSetKind_VAR_RESET, pg.VariableSetKind_VAR_RESET_ALL:
		return Reset
	}
	return Set
}
