package livesql

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Copy is a prepared COPY ... TO STDOUT: a query and its output format.
type Copy struct {
	*Query
	CSV       bool
	Header    bool
	Delimiter string
	Null      string
}

// PrepareCopy compiles COPY view [(columns)] TO STDOUT or COPY (SELECT ...) TO STDOUT, with the options
// FORMAT, HEADER, DELIMITER and NULL. An error in the statement is a *wire.Error.
func (c *Catalog) PrepareCopy(sql string, env Env) (result *Copy, err error) {
	defer recoverError(&err)
	s := parse(sql).GetCopyStmt()
	switch {
	case s == nil:
		panic(wire.NewError(sqlstate.FeatureNotSupported, "only SELECT and COPY ... TO STDOUT are supported here"))
	case s.IsFrom:
		panic(unsupported("COPY FROM"))
	case s.Query != nil && s.Query.GetSelectStmt() == nil:
		panic(unsupported("COPY from a data-modifying statement"))
	case s.Filename != "" || s.IsProgram:
		panic(unsupported("COPY to a file or a program"))
	}
	result = copyOptions(sql, s.Options)
	result.Query = c.prepare(sql, copySource(s), nil, env)
	if len(result.Params) > 0 {
		panic(wire.NewError(sqlstate.UndefinedParameter, "there is no parameter $1"))
	}
	return result, nil
}

// copySource returns the query whose rows a COPY statement sends.
func copySource(s *pg.CopyStmt) *pg.SelectStmt {
	if s.Query != nil {
		return s.Query.GetSelectStmt()
	}
	columns := s.Attlist
	if len(columns) == 0 {
		columns = []*pg.Node{pg.MakeAStarNode()}
	}
	return &pg.SelectStmt{Op: pg.SetOperation_SETOP_NONE, LimitOption: pg.LimitOption_LIMIT_OPTION_DEFAULT,
		FromClause: []*pg.Node{{Node: &pg.Node_RangeVar{RangeVar: s.Relation}}},
		TargetList: mapSlice(columns, func(column *pg.Node) *pg.Node {
			return pg.MakeResTargetNodeWithVal(pg.MakeColumnRefNode([]*pg.Node{column}, -1), -1)
		})}
}

func copyOptions(sql string, list []*pg.Node) *Copy {
	rules := map[string]struct{ be, otherwise string }{
		"format":    {"^(text|csv)$", "COPY format is not recognized; the console supports text and csv"},
		"header":    {"^(?i:true|on|1|false|off|0)$", "header requires a Boolean value"},
		"delimiter": {"^[^\r\n\"\\\\\\x80-\\x{10ffff}]$", "COPY delimiter must be a single one-byte character"},
		"null":      {"", ""},
	}
	given := map[string]string{"header": "0"}
	t := &compiler{sql: sql}
	for _, node := range list {
		t.notePosition(node)
		option := node.GetDefElem()
		value, known := rules[option.Defname]
		text := optionText(option.Arg)
		given[option.Defname] = text
		switch {
		case !known:
			panic(t.withPosition(unsupported("COPY option " + option.Defname)))
		case !regexp.MustCompile(value.be).MatchString(text):
			panic(t.withPosition(wire.NewError(sqlstate.InvalidParameterValue, "%s", value.otherwise)))
		}
	}
	result := &Copy{CSV: given["format"] == "csv", Header: parseBool(given["header"]), Delimiter: "\t", Null: `\N`}
	if result.CSV {
		result.Delimiter, result.Null = ",", ""
	}
	result.Delimiter = cmp.Or(given["delimiter"], result.Delimiter)
	if text, ok := given["null"]; ok {
		result.Null = text
	}
	return result
}

// optionText returns the value of an option. An option without a value means true.
func optionText(arg *pg.Node) string {
	switch n := arg.GetNode().(type) {
	case *pg.Node_String_:
		return n.String_.Sval
	case *pg.Node_Boolean:
		return strconv.FormatBool(n.Boolean.Boolval)
	case *pg.Node_Integer:
		return strconv.Itoa(int(n.Integer.Ival))
	}
	return "true"
}

// HeaderLine returns the line of column names, or nil if HEADER is off.
func (c *Copy) HeaderLine() []byte {
	if !c.Header {
		return nil
	}
	return c.joinFields(mapSlice(c.Columns, func(column Column) string { return c.escapeField(column.Name) }))
}

// FormatRow formats a row that Run returned as one line of COPY output.
func (c *Copy) FormatRow(row []any) []byte {
	fields := make([]string, len(row))
	for i, v := range row {
		fields[i] = c.Null
		if v != nil {
			fields[i] = c.escapeField(string(AppendText(nil, v, c.Columns[i])))
		}
	}
	return c.joinFields(fields)
}

func (c *Copy) joinFields(fields []string) []byte {
	return []byte(strings.Join(fields, c.Delimiter) + "\n")
}

func (c *Copy) escapeField(text string) string {
	switch {
	case !c.CSV:
		return strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`, "\t", `\t`, c.Delimiter, `\`+c.Delimiter).Replace(text)
	case text == c.Null || text == `\.` || strings.ContainsAny(text, "\"\r\n"+c.Delimiter):
		return `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
	}
	return text
}
