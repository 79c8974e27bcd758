package sqlparse

import (
	"bytes"
	"strconv"

	"github.com/pgherd/pgherd/internal/lex"
)

// Hint is a routing request in a comment before the first statement. This package only parses hints;
// Facts.ReadOnly ignores them.
type Hint struct {
	Kind HintKind
	Node int // Node is the node number for HintNode, starting at 0. The node may not exist.
}

// HintKind is the kind of routing that a hint requests.
type HintKind uint8

const (
	HintNone    HintKind = iota
	HintPrimary          // /*pgherd: primary*/, and Pgpool-II's /*NO LOAD BALANCE*/
	HintStandby          // /*pgherd: standby*/
	HintNode             // /*pgherd: node=2*/
	HintInvalid          // Any other /*pgherd: ...*/ comment; it is ignored and reported.
)

// String returns the hint as it is written, or "" if there is none.
func (h Hint) String() string {
	if h.Kind == HintNode {
		return "node=" + strconv.Itoa(h.Node)
	}
	return [...]string{HintNone: "", HintPrimary: "primary", HintStandby: "standby", HintInvalid: "invalid"}[h.Kind]
}

// maxHintNode limits the node number in a hint, because each number makes a separate cache key.
const maxHintNode = 999

// hintOf returns the first hint in the comments before the first statement.
func hintOf(sql []byte) Hint {
	s := scanner{in: sql}
	for {
		for charClasses[s.peek(0)] == classSpace {
			s.at++
		}
		start := s.at
		if s.at == len(sql) || !s.skipComment() || s.certainty == scanFailed {
			return Hint{}
		}
		if h := readHint(sql[start:s.at]); h.Kind != HintNone {
			return h
		}
	}
}

// StartsWithComment reports whether a query begins with a comment, which may be a hint.
func StartsWithComment(sql []byte) bool {
	return lex.StartsComment(bytes.TrimLeft(sql, " \t\n\r\f\v"))
}

// readHint parses one comment as a hint. It ignores case and white space around words.
func readHint(comment []byte) Hint {
	body, isBlock := bytes.CutPrefix(comment, []byte("/*"))
	if !isBlock {
		return Hint{}
	}
	body = bytes.TrimSpace(body[:len(body)-len("*/")])
	if bytes.EqualFold(body, []byte("no load balance")) {
		return Hint{Kind: HintPrimary}
	}
	name, value, found := bytes.Cut(body, []byte(":"))
	if !found || !bytes.EqualFold(bytes.TrimSpace(name), []byte("pgherd")) {
		return Hint{}
	}
	return readHintValue(bytes.TrimSpace(value))
}

func readHintValue(value []byte) Hint {
	switch {
	case bytes.EqualFold(value, []byte("primary")):
		return Hint{Kind: HintPrimary}
	case bytes.EqualFold(value, []byte("standby")):
		return Hint{Kind: HintStandby}
	}
	name, number, found := bytes.Cut(value, []byte("="))
	if !found || !bytes.EqualFold(bytes.TrimSpace(name), []byte("node")) {
		return Hint{Kind: HintInvalid}
	}
	node, err := strconv.ParseUint(string(bytes.TrimSpace(number)), 10, 32)
	if err != nil || node > maxHintNode {
		return Hint{Kind: HintInvalid}
	}
	return Hint{Kind: HintNode, Node: int(node)}
}
