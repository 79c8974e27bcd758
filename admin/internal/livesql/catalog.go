package livesql

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Catalog holds the tables and functions that queries can use.
type Catalog struct {
	tables    []*Table
	system    []*Table // system holds the tables of pg_catalog.
	standard  []*Table // standard holds the tables of information_schema.
	functions map[string][]function
}

const (
	publicOID  = 2200 // publicOID is the OID of the schema public, as in PostgreSQL.
	catalogOID = 11   // catalogOID is the OID of the schema pg_catalog.
	firstOID   = 16384
	ownerOID   = 10
	// tablespaceOID is the OID of the tablespace pg_default.
	tablespaceOID = 1663
	catalogOwner  = "pgherd"
)

// NewCatalog returns a catalog that has tables in the schemas public and pgherd. The extra tables are
// added to pg_catalog.
func NewCatalog(tables []*Table, extra ...*Table) *Catalog {
	c := &Catalog{tables: tables, functions: builtinFunctions()}
	c.system, c.standard = slices.Concat(c.systemTables(), emptyTables(), extra), c.informationSchema()
	return c
}

// builtinFunctions returns the functions by name. All catalogs share them.
var builtinFunctions = sync.OnceValue(func() map[string][]function {
	return loadFunctions(compareFunctions(), textFunctions(), numberFunctions(), timeFunctions(), charFunctions(),
		arrayFunctions(), jsonFunctions(), aggregateFunctions(), windowFunctions(), systemFunctions())
})

// findTable looks up a table by name, and panics if there is none.
func (c *Catalog) findTable(v *pg.RangeVar) *Table {
	lists := map[string][]*Table{"": append(c.tables[:len(c.tables):len(c.tables)], c.system...),
		"public": c.tables, "pgherd": c.tables, "pg_catalog": c.system, "information_schema": c.standard}
	list, known := lists[v.Schemaname]
	i := slices.IndexFunc(list, func(t *Table) bool { return t.Name == v.Relname })
	switch {
	case i >= 0:
		return list[i]
	case v.Schemaname == "pg_catalog" || v.Schemaname == "information_schema",
		v.Schemaname == "" && len(v.Relname) > 3 && v.Relname[:3] == "pg_":
		panic(missingSystemRelation(v.Relname))
	case !known:
		panic(wire.NewError(sqlstate.UndefinedTable, "relation \"%s.%s\" does not exist", v.Schemaname, v.Relname))
	}
	e := wire.NewError(sqlstate.UndefinedTable, "relation %q does not exist", v.Relname)
	var names []string
	for _, t := range c.tables {
		names = append(names, t.Name)
	}
	e.Hint = cmp.Or(didYouMean(v.Relname, names), `\d lists the console's views`)
	panic(e)
}

// oid returns the OID of a table, which is derived from its position in c.tables.
func (c *Catalog) oid(t *Table) uint32 { return uint32(firstOID + slices.Index(c.tables, t)) }

// systemTable builds a table of pg_catalog. columns has the form "name:type name:type".
func systemTable(name, columns string, rows func() [][]any) *Table {
	t := &Table{Name: name, Rows: func(context.Context) ([][]any, error) { return rows(), nil }}
	for _, word := range strings.Fields(columns) {
		column, typ, _ := strings.Cut(word, ":")
		t.Columns = append(t.Columns, Column{Name: column, Type: typeOf(typ, 0)})
	}
	return t
}

// systemTables returns the parts of pg_catalog that drivers, psql's \d and psql's tab completion need.
func (c *Catalog) systemTables() []*Table {
	fixed := func(rows ...[]any) func() [][]any { return func() [][]any { return rows } }
	return []*Table{
		systemTable("pg_namespace", "oid:oid nspname:text nspowner:oid nspacl:text",
			fixed([]any{catalogOID, "pg_catalog", ownerOID, nil}, []any{publicOID, "public", ownerOID, nil})),
		c.pgClass("r"),
		systemTable("pg_description", "objoid:oid classoid:oid objsubid:int4 description:text", c.pgDescription),
		systemTable("pg_attribute", "attrelid:oid attname:text atttypid:oid attnum:int4 atttypmod:int4 attnotnull:bool atthasdef:bool "+
			"attisdropped:bool attidentity:text attgenerated:text attcollation:oid attstorage:text attcompression:text "+
			"attstattarget:int4 attlen:int4", c.pgAttribute),
		systemTable("pg_type", "oid:oid typname:text typnamespace:oid typowner:oid typlen:int4 typtype:text typcategory:text typdelim:text "+
			"typrelid:oid typelem:oid typarray:oid typbasetype:oid typcollation:oid typtypmod:int4 typisdefined:bool typnotnull:bool "+
			"typinput:text typdefault:text typacl:text tableoid:oid", pgType),
		systemTable("pg_roles", "oid:oid rolname:text rolsuper:bool rolinherit:bool rolcreaterole:bool rolcreatedb:bool rolcanlogin:bool "+
			"rolreplication:bool rolbypassrls:bool rolconnlimit:int4 rolvaliduntil:timestamptz",
			fixed([]any{ownerOID, catalogOwner, false, true, false, false, true, false, false, -1, nil})),
		systemTable("pg_tablespace", "oid:oid spcname:text spcowner:oid", fixed([]any{tablespaceOID, "pg_default", ownerOID})),
	}
}

// pgClass returns pg_class, in which the console's views have the given relkind.
func (c *Catalog) pgClass(kind string) *Table {
	return systemTable("pg_class", "oid:oid relname:text relnamespace:oid reltype:oid reloftype:oid relowner:oid relam:oid reltablespace:oid "+
		"reltoastrelid:oid relhasindex:bool relpersistence:text relkind:text relnatts:int4 relchecks:int4 relhasrules:bool "+
		"relhastriggers:bool relrowsecurity:bool relforcerowsecurity:bool relispartition:bool relreplident:text relpartbound:text "+
		"reloptions:text relacl:text", func() (rows [][]any) {
		for _, t := range c.tables {
			rows = append(rows, []any{c.oid(t), t.Name, publicOID, 0, 0, ownerOID, 0, 0, 0, false, "p", kind, len(t.Columns), 0,
				false, false, false, false, false, "d", nil, nil, nil})
		}
		return rows
	})
}

// informationSchema returns the tables from which query builders learn the views and their columns.
func (c *Catalog) informationSchema() []*Table {
	const names = "table_catalog:text table_schema:text table_name:text "
	var tables, columns [][]any
	for _, t := range c.tables {
		tables = append(tables, []any{"public", t.Name, "VIEW", "NO"})
		for i, a := range t.Columns {
			columns = append(columns, []any{"public", t.Name, a.Name, i + 1, nil, "YES", a.Type.String(), nil, "pg_catalog", types[a.Type].name})
		}
	}
	all := []*Table{
		systemTable("tables", names+"table_type:text is_insertable_into:text", func() [][]any { return tables }),
		systemTable("columns", names+"column_name:text ordinal_position:int4 column_default:text is_nullable:text data_type:text "+
			"character_maximum_length:int4 udt_schema:text udt_name:text", func() [][]any { return columns }),
		systemTable("schemata", "catalog_name:text schema_name:text", func() [][]any { return [][]any{{"pg_catalog"}, {"public"}} }),
	}
	for _, t := range all {
		t.namesDatabase = true
	}
	return all
}

func (c *Catalog) pgAttribute() (rows [][]any) {
	for _, t := range c.tables {
		for i, a := range t.Columns {
			rows = append(rows, []any{c.oid(t), a.Name, a.Type.OID(), i + 1, -1, false, false, false, "", "", 0, "p", "", -1, int(a.Type.Size())})
		}
	}
	return rows
}

// arrayInput is the pg_type.typinput by which drivers recognize an array type.
const arrayInput = "array_in"

func pgType() (rows [][]any) {
	const pgTypeOID = 1247
	for _, f := range types[Text:Record] {
		element, input := uint32(0), f.name+"_in"
		switch {
		case f.element != Unknown:
			element, input = f.element.OID(), arrayInput
		case slices.Contains([]Type{Text, OID, Int4, Int8, Float8, Bool}, TypeOf(f.oid)):
			input = f.name + "in"
		}
		rows = append(rows, []any{f.oid, f.name, catalogOID, ownerOID, int(f.size), "b", "U", ",", 0, element, 0, 0, 0, -1, true, false,
			input, nil, nil, pgTypeOID})
	}
	return rows
}

// DatabaseTable returns pg_database with one database, whose current name the function returns.
func DatabaseTable(name func() string) *Table {
	return systemTable("pg_database", "oid:int8 datname:text datdba:int4 encoding:int4 datcollate:text datctype:text "+
		"daticulocale:text datlocprovider:text datistemplate:bool datallowconn:bool datacl:text dattablespace:int8 "+
		"datlocale:text daticurules:text", func() [][]any {
		return [][]any{{1, name(), ownerOID, 6, "C", "C.UTF-8", nil, "c", false,
			true, nil, tablespaceOID, nil, nil}}
	})
}

func (c *Catalog) pgDescription() (rows [][]any) {
	const pgClassOID = 1259
	for _, t := range c.tables {
		rows = append(rows, []any{c.oid(t), pgClassOID, 0, t.Help})
		for i, a := range t.Columns {
			rows = append(rows, []any{c.oid(t), pgClassOID, i + 1, a.Help})
		}
	}
	return rows
}
