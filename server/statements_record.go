package server

import (
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sqlparse"
)

// StatementsRecord is what a client has prepared.
type StatementsRecord struct {
	Named     []PreparedRecord
	Unnamed   *PreparedRecord // nil when there is none
	Privates  uint64
	Questions []QuestionRecord
}

// PreparedRecord is a prepared statement of a session.
type PreparedRecord struct {
	Name      string // the client's
	Statement pool.StatementRecord
	Used      bool          // the client may know its columns
	Outgrown  bool          // they are others on the next server
	Reported  pool.Settings // how the text is written
}

// QuestionRecord is one that pgherd answers itself, as EXPLAIN ROUTE.
type QuestionRecord struct {
	Name       string
	ForConsole bool
	SQL        string
	At         int
}

func (s *statements) record() StatementsRecord {
	r := StatementsRecord{Privates: s.privates}
	for name, p := range s.named {
		r.Named = append(r.Named, PreparedRecord{Name: name, Statement: p.statement.Record(), Used: p.used, Outgrown: p.outgrown, Reported: p.reported})
	}
	if s.unnamed.body != nil {
		r.Unnamed = &PreparedRecord{Statement: pool.StatementRecord{Body: string(s.unnamed.body)}, Reported: s.unnamed.reported}
	}
	if s.questions != nil {
		for name, q := range s.questions.statements {
			r.Questions = append(r.Questions, QuestionRecord{name, q.subject == aboutCluster, q.sql, q.at})
		}
	}
	return r
}

// recollect prepares what a client had prepared at another pgherd. No server has parsed any
// of it yet.
func (s texts) recollect(r StatementsRecord) {
	s.statements.privates = r.Privates
	for _, p := range r.Named {
		st := p.Statement.Statement()
		s.state.streamed = s.state.streamed || st.Streamed()
		s.remember(p.Name, prepared{statement: st, facts: s.factsOf(st, p.Reported), used: p.Used, outgrown: p.Outgrown, reported: p.Reported})
	}
	if p := r.Unnamed; p != nil {
		s.statements.keep([]byte(p.Statement.Body), s.factsOf(p.Statement.Statement(), p.Reported), nil, p.Reported)
	}
	for _, q := range r.Questions {
		known := &question{sql: q.SQL, at: q.At}
		if q.ForConsole {
			known.subject = aboutCluster
		}
		s.statements.ask(q.Name, known)
	}
}

// factsOf finds the facts of a statement whose text was written when the server reported so.
func (s texts) factsOf(st pool.Statement, reported pool.Settings) *sqlparse.Facts {
	now := s.settings.reported
	s.settings.reported = reported
	defer func() { s.settings.reported = now }()
	if st.SQL {
		text := []byte(st.Body())
		if d := s.details(s.parse(text), func() []byte { return text }); d != nil && len(d.Namings) > 0 {
			return d.Namings[0].Inner
		}
	}
	sql, _, _ := strings.Cut(st.Body(), "\x00")
	return s.parse([]byte(sql))
}
