package sqlparse

import (
	"bytes"
	"regexp"
	"slices"
)

// statement is one statement of a query, as IDs and statistics see it.
type statement struct {
	shape []byte
	// shown is the shape with the code of a DO block in place of its string constant, which would make all
	// blocks look alike. It equals shape for other statements, and for code that is not PL/pgSQL.
	shown []byte
	// code has the string constants of a DO block that are, or may be, code that shown does not have. They
	// count for the ID, and are never displayed.
	code []byte
}

// statements returns the statements of the scanned query, without the empty ones.
func (s *scanner) statements() (all []statement) {
	blocks := s.doBlocks
	for _, shape := range splitShape(withoutHint(s.out)) {
		st := statement{shape: shape, shown: shape}
		if firstWord(shape) == "do" && len(blocks) > 0 {
			st.readBlock(stringConstants(s.in[blocks[0]:], true))
			blocks = blocks[1:]
		}
		all = append(all, st)
	}
	return all
}

var (
	// plpgsqlBlock matches the shape of a DO block in PL/pgSQL.
	plpgsqlBlock = regexp.MustCompile(`^ do( language plpgsql)?\x03( language plpgsql)?$`)
	// runsStrings matches the shape of code whose string constants may be statements.
	runsStrings = regexp.MustCompile(` (execute|dblink\w*)\b| do(\x03| language)`)
)

// readBlock sets shown and code from the string constants of a DO block.
func (st *statement) readBlock(constants [][]byte) {
	st.code = bytes.Join(constants, nil)
	if len(constants) != 1 || !plpgsqlBlock.Match(st.shape) {
		return
	}
	body := scanner{in: stringValue(constants[0])}
	body.run()
	if body.in == nil || body.certainty == scanFailed {
		return
	}
	st.shown, st.code = bytes.Replace(st.shape, []byte{stringMark}, slices.Concat([]byte(" $$"), body.out, []byte(" $$")), 1), nil
	if runsStrings.Match(body.out) {
		st.code = bytes.Join(stringConstants(body.in, false), nil)
	}
}

// stringConstants returns the string constants of sql with their quotes. If firstOnly is set, it stops at
// the end of the first statement.
func stringConstants(sql []byte, firstOnly bool) (all [][]byte) {
	s := scanner{in: sql}
	for s.at < len(sql) && s.certainty != scanFailed && !(firstOnly && sql[s.at] == ';') {
		start, written := s.at, len(s.out)
		s.scanToken()
		if s.afterString && len(s.out) > written {
			all = append(all, sql[start:s.at])
		}
	}
	return all
}

// stringValue returns the value of a string constant, or nil if it is an escape string.
func stringValue(constant []byte) []byte {
	switch constant[0] {
	case '\'':
		return bytes.ReplaceAll(constant[1:len(constant)-1], []byte("''"), []byte("'"))
	case '$':
		tag := bytes.IndexByte(constant[1:], '$') + 2
		return constant[tag : len(constant)-tag]
	}
	return nil
}

// joinStatements joins one form of each statement with semicolons.
func joinStatements(all []statement, form func(statement) []byte) []byte {
	if len(all) == 1 {
		return form(all[0])
	}
	forms := make([][]byte, len(all))
	for i, st := range all {
		forms[i] = form(st)
	}
	return bytes.Join(forms, []byte(";"))
}
