package sqlparse

import (
	"regexp"
	"strings"

	"github.com/pgherd/pgherd/internal/lex"
)

// State is a set of kinds of session state that statements may leave on their server connection.
type State uint16

const (
	StateSettings  State = 1 << iota // StateSettings is any parameter.
	StateTemporary                   // StateTemporary is temporary tables, views, sequences, types and functions.
	StateLocks                       // StateLocks is advisory locks.
	StateCursors                     // StateCursors is cursors declared WITH HOLD.
	StateChannels                    // StateChannels is LISTEN registrations.
	StatePrepared                    // StatePrepared is statements created by PREPARE.
	// StateHidden cannot be queried: parameters with unknown names, loaded libraries and the random
	// seed.
	StateHidden
	StateProcess       // StateProcess survives even DISCARD ALL; see survivesReset.
	StateNamedSettings // StateNamedSettings is parameters whose names are known.
	// StateDynamic means that strings in the request are executed, so a keyword scan must find their
	// effects.
	StateDynamic
	// StateLocalSettings is parameters that are set for the transaction but still matter afterwards.
	// For example, a custom parameter with a dot in its name stays defined in the backend.
	StateLocalSettings
)

// StateQueryable is all state that can be queried from a backend, except locks. Listing locks takes
// time in proportion to the locks of all sessions.
const StateQueryable = StateSettings | StateTemporary | StateCursors | StateChannels | StatePrepared

// StateLasting is the state whose pin no query can lift.
const StateLasting = StateHidden | StateProcess

// Has reports whether s contains any of the kinds in want.
func (s State) Has(want State) bool { return s&want != 0 }

// SideEffects is the session state that a piece of SQL may create or change.
type SideEffects struct {
	State         State
	Settings      []string // Settings has the lower-case parameter names for StateNamedSettings.
	LocalSettings []string // LocalSettings has the names for StateLocalSettings; $1 refers to a query parameter.
	Prepared      []string // Prepared has the names of the prepared statements that are executed, created or deallocated.
	Resets        []string // Resets has the parameters that may be reset for the session. It has "all" for RESET ALL.
}

// Merge adds other to e, and reports whether e has grown.
func (e *SideEffects) Merge(other SideEffects) bool {
	before := e.State
	e.State |= other.State
	grew := e.State != before
	for _, list := range [...]struct {
		to   *[]string
		from []string
	}{{&e.Settings, other.Settings}, {&e.LocalSettings, other.LocalSettings}, {&e.Prepared, other.Prepared},
		{&e.Resets, other.Resets}} {
		size := len(*list.to)
		*list.to = appendNew(*list.to, list.from)
		grew = grew || len(*list.to) > size
	}
	return grew
}

// SideEffectsOf estimates the side effects of code that cannot be parsed, such as PL/pgSQL, another
// language or syntax from a newer PostgreSQL, by scanning it for keywords. String constants are scanned
// too, because they may be executed, so the estimate errs toward too many effects.
//
// If onWord is not nil, it is called with each word, in lower case and without its schema. It is called
// with current_setting only if that call may return a node-specific value.
func SideEffectsOf(text string, onWord func(word string)) SideEffects {
	r := wordReader{in: text}
	return r.readAll(onWord)
}

// readAll returns the side effects of all words.
func (r *wordReader) readAll(onWord func(word string)) SideEffects {
	for r.next() {
		r.classifyWord()
		if word := lastPart(r.word); onWord != nil && (word != currentSetting || !readsUniformSetting(r.in[r.at:])) {
			onWord(word)
		}
	}
	if r.quoted { // Unbalanced quotes mean that strings and comments may have been misread.
		r.found.State |= StateQueryable | StateLocks
	}
	return r.found
}

// wordReader splits code into words for the keyword scan. A name with dots is one word.
type wordReader struct {
	in               string
	at               int
	word             string
	prevWord         string
	atStatementStart bool // atStatementStart is set if word may be the first word of a statement.
	quoted           bool // quoted is set inside '...'.
	afterExplain     bool // afterExplain is set once the word EXPLAIN has been read.
	found            SideEffects

	// constants maps the start of each string constant that is only data to its end. It is nil if any
	// constant may be code.
	constants map[int]int
	// assembled is set if the input is SQL that a function puts together, with % for the unknown parts.
	assembled bool
}

// next advances to the next word and updates atStatementStart. It returns false at the end of the
// input.
func (r *wordReader) next() bool {
	r.prevWord = r.word
	r.atStatementStart = r.at == 0 || opensStatement(r.word)
	for r.at < len(r.in) {
		c := r.in[r.at]
		switch {
		case r.constants[r.at] > 0:
			r.at, r.atStatementStart = r.constants[r.at], false
			continue
		case charClasses[c] == classLetter || (c == '"' && !r.quoted):
			r.word = r.readWord()
			return true
		case c == '\'':
			r.quoted = !r.quoted
			r.atStatementStart = true
		case c == ';' || c == '$':
			r.atStatementStart = true
		case !r.quoted && r.skipComment():
			continue
		case charClasses[c] != classSpace:
			r.atStatementStart = false
		}
		r.at++
	}
	return false
}

// opensStatement reports whether a statement may follow the given word in PL/pgSQL or in a rule.
func opensStatement(word string) bool {
	switch word {
	case "begin", "then", "else", "loop", "atomic", "execute", "do", "also", "instead":
		return true
	}
	return false
}

// skipComment skips a comment, and reports whether there was one. A comment that has no end in SQL may
// be in a language whose comments do not nest, so it ends at the first */.
func (r *wordReader) skipComment() bool {
	rest := r.in[r.at:]
	size := lex.CommentSize(rest)
	if size == lex.Unterminated {
		_, after, _ := strings.Cut(rest, "*/")
		size = len(rest) - len(after)
	}
	r.at += size
	return size > 0
}

// readWord reads a possibly qualified name, in any encoding, and returns it as the catalog stores it:
// quotes are removed and unquoted letters are folded to lower case. A quoted name ends at the end of
// the line, or of the enclosing '...' string, at the latest.
func (r *wordReader) readWord() string {
	var name []byte
	quoted := r.quoted && r.at > 0 && r.in[r.at-1] == '"'
	for ; r.at < len(r.in); r.at++ {
		switch c := r.in[r.at]; {
		case c == '"':
			quoted = !quoted
		case quoted && c != '\n' && !(r.quoted && c == '\''):
			name = append(name, c)
		case !isIdentChar(c) && c != '.':
			return string(name)
		case 'A' <= c && c <= 'Z':
			name = append(name, c+'a'-'A')
		default:
			name = append(name, c)
		}
	}
	return string(name)
}

func lastPart(word string) string { return word[strings.LastIndexByte(word, '.')+1:] }

// classifyWord records the side effects that the current word may have.
func (r *wordReader) classifyWord() {
	switch word := lastPart(r.word); {
	case word == "set_config":
		r.readSetConfig()
	case strings.HasPrefix(word, "pg_advisory_") || strings.HasPrefix(word, "pg_try_advisory_"):
		if !strings.Contains(word, "_xact_") {
			r.found.State |= StateLocks
		}
	case word == "setseed":
		r.found.State |= StateHidden
	case survivesReset(word):
		r.found.State |= StateProcess
	case strings.HasPrefix(r.word, "pg_temp"), (word == "temp" || word == "temporary") && precedesTemporary(r.prevWord):
		r.found.State |= StateTemporary
	case word == "hold" && r.prevWord == "with":
		r.found.State |= StateCursors
	case word == "explain":
		r.afterExplain = true
	case word == "execute" && (r.afterExplain || r.prevWord == "as"):
		r.readStatementName(word)
	case r.atStatementStart:
		r.classifyFirstWord(word)
	}
}

// precedesTemporary reports whether the given word can precede TEMPORARY in a statement that creates an
// object. The word is empty if the SQL is assembled from pieces.
func precedesTemporary(before string) bool {
	switch before {
	case "", "create", "replace", "local", "global", "into":
		return true
	}
	return false
}

// classifyFirstWord records the side effects of a statement that begins with word.
func (r *wordReader) classifyFirstWord(word string) {
	switch word {
	case "set", "reset":
		if word == "set" && r.setsComputedName() {
			r.found.State |= StateSettings | StateHidden
		} else if r.setsComputedName() { // RESET can affect only the parameters that the session is known to have.
			r.found.State |= StateSettings
		} else {
			r.readSet()
		}
	case "listen", "unlisten":
		r.found.State |= StateChannels
	case "prepare", "deallocate", "execute":
		r.readStatementName(word)
	case "discard":
		r.found.State |= StateQueryable
	case "load":
		// Inside a string, a single quote only ends that string.
		if rest := strings.TrimLeft(r.in[r.at:], " \t\r\n"); strings.HasPrefix(rest, "''") || (!r.quoted && strings.HasPrefix(rest, "'")) {
			r.found.State |= StateHidden
		}
	}
}

// readStatementName records the prepared statement that PREPARE, DEALLOCATE or EXECUTE names. Outside a
// string constant, EXECUTE is usually PL/pgSQL's command, which has nothing to do with prepared
// statements.
func (r *wordReader) readStatementName(verb string) {
	if verb != "execute" || r.quoted || r.prevWord == "" {
		r.found.State |= StatePrepared
	}
	rest := strings.TrimLeft(r.in[r.at:], " \t\r\n")
	for !r.quoted && lex.CommentSize(rest) > 0 {
		rest = strings.TrimLeft(rest[lex.CommentSize(rest):], " \t\r\n")
	}
	if quoted, found := strings.CutPrefix(rest, `"`); found {
		name, _, _ := strings.Cut(quoted, `"`)
		r.found.Prepared = appendNew(r.found.Prepared, []string{name})
		return
	}
	if rest == "" || charClasses[rest[0]] != classLetter {
		return
	}
	ahead := *r
	if ahead.next() && ahead.word == "prepare" { // Skip the optional keyword in DEALLOCATE PREPARE.
		ahead.next()
	}
	r.found.Prepared = appendNew(r.found.Prepared, []string{ahead.word})
}

var (
	// computedName matches what follows SET in assembled SQL if the parameter's name has an unknown part.
	computedName = regexp.MustCompile(`^(?i:\s+session\b)?\s+[\w."]*%`)
	// computedCustomName matches what follows SET in any text if it is the prefix of a custom parameter, with a
	// placeholder or the end of the string behind it.
	computedCustomName = regexp.MustCompile(`^(?i:\s+session\b)?\s+[\w"]+\.[\w."]*(?:[%{]|'\s*\|\|)`)
)

// setsComputedName reports whether the current word, SET, begins a statement that sets a parameter whose
// name is not in the source.
func (r *wordReader) setsComputedName() bool {
	if r.assembled {
		return computedName.MatchString(r.in[r.at:])
	}
	return computedCustomName.MatchString(r.in[r.at:])
}

// readSet records the parameter that a SET or RESET names.
func (r *wordReader) readSet() {
	ahead := *r
	if !ahead.next() {
		return
	}
	switch ahead.word {
	case "local":
		ahead.next()
		r.addLocalSetting(ahead.word)
		return
	case "transaction", "constraints":
		return
	case "session":
		ahead.next()
	}
	r.addSetting(ahead.word)
	if r.word == "reset" || toDefault.MatchString(ahead.in[ahead.at:]) {
		r.addReset(ahead.word)
	}
}

// addReset records a parameter that is reset for the session.
func (r *wordReader) addReset(parameter string) {
	names := []string{ParameterName(parameter)}
	switch parameter {
	case "time":
		names = []string{"timezone"}
	case "authorization":
		names = []string{"session_authorization", "role"}
	}
	r.found.Resets = appendNew(r.found.Resets, names)
}

// toDefault matches what follows the parameter's name in a SET that acts like RESET.
var toDefault = regexp.MustCompile(`^\s*(?i:(?:to|=)\s*default\b)`)

// addSetting records a parameter that is set for the session. Special forms, such as SET TIME ZONE, do
// not spell out the parameter's name, so they count as StateSettings.
func (r *wordReader) addSetting(parameter string) {
	switch parameter {
	case "", "all", "role", "authorization", "characteristics", "time", "names", "schema", "catalog", "xml", "seed":
		r.found.State |= StateSettings
		return
	}
	r.found.State |= StateNamedSettings
	r.found.Settings = appendNew(r.found.Settings, []string{parameter})
}

// addLocalSetting records a parameter that is set for the transaction.
func (r *wordReader) addLocalSetting(parameter string) {
	switch parameter {
	case "time":
		parameter = "timezone"
	case "names":
		parameter = "client_encoding"
	case "xml":
		parameter = "xmloption"
	}
	if mattersAfterTransaction(parameter) {
		r.found.State |= StateLocalSettings
		r.found.LocalSettings = appendNew(r.found.LocalSettings, []string{parameter})
	}
}

// readSetConfig records a call of set_config. The setting is local to the transaction if the last
// argument is the keyword true. If the name is not a constant, any parameter may be affected.
func (r *wordReader) readSetConfig() {
	arguments := argumentsOf(r.in[r.at:])
	if len(arguments) == 0 {
		return // The word is not followed by arguments.
	}
	name := strings.TrimSpace(arguments[0])
	name = strings.TrimSuffix(strings.TrimSuffix(name, "::text"), "::character varying")
	constant := strings.Trim(name, "'")
	known := constant != name && !strings.ContainsAny(constant, "'|() %{")
	if len(arguments) == 3 && strings.EqualFold(strings.TrimSpace(arguments[2]), "true") {
		if known || strings.HasPrefix(name, "$") {
			r.addLocalSetting(strings.ToLower(constant))
		}
		return
	}
	if !known {
		r.found.State |= StateSettings | StateHidden
		return
	}
	r.addSetting(strings.ToLower(constant))
	if len(arguments) == 3 && strings.EqualFold(strings.TrimSpace(arguments[1]), "null") {
		r.addReset(constant)
	}
}

// argumentsOf splits the parenthesized list at the start of text at its top-level commas.
func argumentsOf(text string) (list []string) {
	text = strings.TrimLeft(text, " \t\r\n")
	if !strings.HasPrefix(text, "(") {
		return nil
	}
	depth, start := 0, 1
	for i := range len(text) {
		switch c := text[i]; {
		case c == '(':
			depth++
		case c == ')' && depth == 1:
			return append(list, text[start:i])
		case c == ')':
			depth--
		case c == ',' && depth == 1:
			list, start = append(list, text[start:i]), i+1
		}
	}
	return append(list, text[start:])
}
