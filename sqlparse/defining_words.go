package sqlparse

// DDLScope says which statements the DDL in a piece of code can affect. A greater value includes the smaller ones.
type DDLScope uint8

const (
	NoDDL DDLScope = iota
	// PlainTables is DDL for tables, indexes and schemas. It changes what a statement runs only through the functions
	// and types that it names.
	PlainTables
	AnyWrite     // The DDL may make any write run other code, as a trigger does.
	AnyStatement // It may do that to reads too, as a view or a policy does.
)

// DefiningWords looks for DDL among the words of code. The zero value is ready to use.
type DefiningWords struct {
	previous string
	commands DDLScope // commands is the scope of the words that follow CREATE and ALTER.
	clauses  DDLScope // clauses is the scope of the other words, in case they belong to such a command.
}

// Add takes the next word, in lower case.
func (d *DefiningWords) Add(word string) {
	switch {
	case d.previous == "create", d.previous == "alter":
		d.commands = max(d.commands, scopeOfObject(word))
	case d.previous == "import" && word == "foreign":
		d.commands = AnyStatement
	case word == "rename", word == "security", d.previous == "set" && word == "schema":
		d.clauses = AnyStatement
	case word == "like", word == "attach", word == "inherit", word == "references", word == "set_config":
		d.clauses = max(d.clauses, AnyWrite)
	}
	d.previous = word
}

// scopeOfObject has the allow-list of the words that may follow CREATE or ALTER.
func scopeOfObject(word string) DDLScope {
	switch word {
	case "temp", "temporary", "local", "global", "sequence":
		return NoDDL
	case "table", "unlogged", "column", "index", "unique", "schema", "statistics":
		return PlainTables
	case "trigger", "constraint":
		return AnyWrite
	}
	return AnyStatement
}

// Scope returns the scope of the DDL among the words so far.
func (d *DefiningWords) Scope() DDLScope {
	switch {
	case d.previous == "create", d.previous == "alter": // The rest of the command is computed.
		return AnyStatement
	case d.commands == NoDDL:
		return NoDDL
	}
	return max(d.commands, d.clauses)
}

// Found reports whether the code may create or alter a permanent object other than a sequence.
func (d *DefiningWords) Found() bool { return d.Scope() != NoDDL }

// MayDefine applies DefiningWords to a text, including its string constants.
func MayDefine(text string) bool {
	var words DefiningWords
	SideEffectsOf(text, words.Add)
	return words.Found()
}
