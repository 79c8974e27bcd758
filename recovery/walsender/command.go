package walsender

import (
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/lex"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// command is a parsed replication command with its arguments (PostgreSQL documentation, "Streaming
// Replication Protocol").
type command struct {
	name       string // name is in upper case.
	slot       string
	timeline   cluster.Timeline // timeline is 0 if the command does not specify one.
	start      cluster.LSN
	parameter  string // parameter is the argument of SHOW.
	temporary  bool
	reserveWAL bool // reserveWAL is set by RESERVE_WAL.
}

// token is one word of a command. A quoted token keeps its case and is never a keyword.
type token struct {
	text   string
	quoted bool
}

func tokenize(text string) (all []token, ok bool) {
	text = strings.TrimRight(text, "; \t\r\n\x00")
	for text != "" {
		switch c := text[0]; {
		case strings.ContainsRune(" \t\r\n", rune(c)):
			text = text[1:]
		case strings.ContainsRune("(),", rune(c)):
			all, text = append(all, token{text: text[:1]}), text[1:]
		case c == '"' || c == '\'':
			size := lex.QuotedSize(text)
			if size == lex.Unterminated {
				return nil, false
			}
			all, text = append(all, token{lex.Unquote(text[:size]), true}), text[size:]
		default:
			end := strings.IndexAny(text, " \t\r\n(),\"'")
			if end < 0 {
				end = len(text)
			}
			all, text = append(all, token{text: text[:end]}), text[end:]
		}
	}
	return all, true
}

// parser consumes the tokens of a command.
type parser struct {
	rest []token
	err  *wire.Error
}

// accept consumes the next token if it is the given keyword, and reports whether it was.
func (p *parser) accept(keyword string) bool {
	if len(p.rest) > 0 && !p.rest[0].quoted && strings.EqualFold(p.rest[0].text, keyword) {
		p.rest = p.rest[1:]
		return true
	}
	return false
}

func (p *parser) fail() {
	if p.err != nil {
		return
	}
	near := "end of input"
	if len(p.rest) > 0 {
		near = `"` + p.rest[0].text + `"`
	}
	p.err = wire.Errorf(sqlstate.SyntaxError, "syntax error at or near %s", near)
}

func (p *parser) next() string {
	if len(p.rest) == 0 {
		p.fail()
		return ""
	}
	text := p.rest[0].text
	p.rest = p.rest[1:]
	return text
}

func (p *parser) name() string {
	if len(p.rest) > 0 && !p.rest[0].quoted {
		return strings.ToLower(p.next())
	}
	return p.next()
}

func (p *parser) timeline() (t cluster.Timeline) {
	t, err := cluster.ParseTimeline(p.next())
	if err != nil && p.err == nil {
		p.err = wire.Errorf(sqlstate.SyntaxError, "invalid timeline: %v", err)
	}
	return t
}

func (p *parser) lsn() cluster.LSN {
	at, err := cluster.ParseLSN(p.next())
	if err != nil && p.err == nil {
		p.err = wire.Errorf(sqlstate.SyntaxError, "%v", err)
	}
	return at
}

// parseCommand parses a replication command.
func parseCommand(text string) (command, *wire.Error) {
	all, ok := tokenize(text)
	if !ok || len(all) == 0 {
		return command{}, wire.Errorf(sqlstate.SyntaxError, "syntax error in replication command")
	}
	p := &parser{rest: all}
	c := command{name: strings.ToUpper(p.next())}
	switch c.name {
	case "IDENTIFY_SYSTEM":
	case "SHOW":
		c.parameter = p.name()
	case "TIMELINE_HISTORY":
		c.timeline = p.timeline()
	case "READ_REPLICATION_SLOT":
		c.slot = p.name()
	case "DROP_REPLICATION_SLOT":
		c.slot = p.name()
		p.accept("WAIT")
	case "CREATE_REPLICATION_SLOT":
		p.parseCreateSlot(&c)
	case "START_REPLICATION":
		p.parseStartReplication(&c)
	case "BASE_BACKUP":
		return c, wire.Errorf(sqlstate.FeatureNotSupported, "BASE_BACKUP is not supported: this port serves only WAL and has no data files").
			WithHint("Take the base backup from one of the nodes. Use pg_basebackup -X none if its WAL is to come from this port.")
	default:
		return c, wire.Errorf(sqlstate.FeatureNotSupported, "this port serves only WAL and accepts only replication commands, not SQL")
	}
	if len(p.rest) > 0 {
		p.fail()
	}
	return c, p.err
}

func (p *parser) parseCreateSlot(c *command) {
	c.slot = p.name()
	c.temporary = p.accept("TEMPORARY")
	if p.accept("LOGICAL") {
		p.err = errLogical()
		return
	}
	if !p.accept("PHYSICAL") {
		p.fail()
	}
	if !p.accept("(") {
		c.reserveWAL = p.accept("RESERVE_WAL")
		return
	}
	for !p.accept(")") && p.err == nil { // PostgreSQL 15 and later put the options in parentheses.
		if !p.accept("RESERVE_WAL") {
			p.fail()
			return
		}
		c.reserveWAL = !p.accept("false") && !p.accept("off")
		_ = p.accept("true") || p.accept("on") || p.accept(",")
	}
}

func (p *parser) parseStartReplication(c *command) {
	if p.accept("SLOT") {
		c.slot = p.name()
	}
	if p.accept("LOGICAL") {
		p.err = errLogical()
		return
	}
	p.accept("PHYSICAL")
	c.start = p.lsn()
	if p.accept("TIMELINE") {
		c.timeline = p.timeline()
	}
}

func errLogical() *wire.Error {
	return wire.Errorf(sqlstate.FeatureNotSupported, "logical replication is not supported on this port").
		WithHint("Connect to the primary for logical replication.")
}
