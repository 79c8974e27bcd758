package sql_test

import (
	"errors"
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/sql"
)

// composed returns example queries for the exported names that are neither constants nor embedded
// files.
func composed() map[string][]string {
	names := []string{"a.b", "work_mem"}
	return map[string][]string{
		"Accounts":            {sql.Accounts(true), sql.Accounts(false)},
		"AllSettings":         {sql.AllSettings("ann", "none", names)},
		"AlterSystem":         {sql.AlterSystem("work_mem", "8MB")},
		"AlterSystemReset":    {sql.AlterSystemReset("work_mem")},
		"Booleans":            {sql.Booleans([]string{"true"})},
		"CallPgpoolFunction":  {sql.CallPgpoolFunction("public.pgpool_recovery", 7)},
		"ForcedDrop":          {sql.ForcedDrop("postgres")},
		"HasPrivilege":        {"SELECT " + sql.HasPrivilege("table", "pg_roles", "SELECT"), "SELECT " + sql.HasPrivilege("function", "now()", "EXECUTE")},
		"HoldsStatements":     {sql.HoldsStatements("pgherd_")},
		"Identity":            {sql.Identity("ann", "none")},
		"IsOn":                {"SELECT " + sql.IsOn("fsync")},
		"Listen":              {sql.Listen("a")},
		"Literal":             {"SELECT " + sql.Literal(`\`)},
		"LoginSettings":       {sql.LoginSettings("SET a.b = 1")},
		"MemberOf":            {"SELECT " + sql.MemberOf("pg_monitor")},
		"NamedSettings":       {sql.NamedSettings(names)},
		"NodeSettings":        {sql.NodeSettings([]string{"max_connections"})},
		"PrepareListener":     {sql.PrepareListener("a", "UTF8")},
		"Recode":              {sql.Recode(names, "LATIN1")},
		"ReplicationState":    {sql.ReplicationState(true, []string{"max_connections"}), sql.ReplicationState(false, []string{"max_connections"})},
		"Roles":               {sql.Roles(true), sql.Roles(false)},
		"CatalogInspection":   {sql.CatalogInspection([][2]string{{"", "pg_class"}}, []string{"=", "."})},
		"CatalogBuckets":      {sql.CatalogBuckets},
		"CatalogDependencies": {sql.CatalogDependencies},
		"CatalogExpressions":  {sql.CatalogExpressions},
		"CatalogFunctions":    {sql.CatalogFunctions},
		"CatalogKeys":         {sql.CatalogKeys},
		"CatalogObjects":      {sql.CatalogObjects},
		"CatalogRecorders":    {sql.CatalogRecorders},
		"CatalogSequences":    {sql.CatalogSequences},
		"CatalogViews":        {sql.CatalogViews},
		"CatalogFingerprint":  {sql.CatalogFingerprint},
		"Show":                {sql.Show("work_mem")},
		"Reset":               {sql.Reset("role"), sql.Reset("work_mem")},
		"Set":                 {sql.Set("work_mem", "8MB"), sql.Set("temp_tablespaces", "")},
		"SetRecording":        {sql.SetRecording(true, true), sql.SetRecording(false, true)},
		"SetIfReset":          {sql.SetIfReset("work_mem", "8MB")},
		"SetOnlyIfReset":      {sql.SetOnlyIfReset("work_mem", "8MB")},
		"SetWithoutSnapshot":  {sql.SetWithoutSnapshot("work_mem", "8MB"), sql.SetWithoutSnapshot("search_path", `public, "A"`)},
		"TableOf":             {sql.TableOf("", "pg_am_oid_index"), sql.TableOf("pg_catalog", "pg_am")},
		"LockCommands":        {sql.LockCommands(1259, 1, true)},
		"Blocks":              {sql.Blocks(1, 2)},
		"ShowsSnapshot":       {sql.ShowsSnapshot(1)},
		"ShowsLock":           {sql.ShowsLock(1, 1259)},
		"Waits":               {sql.Waits(1, 2)},
		"Holders":             {sql.Holders("{1}")},
		"TablesVersion":       {sql.TablesVersion("{1}")},
		"Signal":              {sql.Signal(true, 0), sql.Signal(false, 0)},
		"PrimaryPosition":     {sql.PrimaryPosition(true), sql.PrimaryPosition(false)},
		"StandbyProgress":     {sql.StandbyProgress},
		"Unlisten":            {sql.Unlisten("a")},

		// The administrator runs these scripts with psql; see TestScriptsWithShadowedNames.
		"Monitor": nil, "Views": nil, "RecoveryFunctions": nil,
	}
}

type query struct {
	name, text string
	inSession  bool // inSession is true if the query runs on a client's server connection.
}

// allQueries reads the package's source, so that no new query can miss the test.
func allQueries(t *testing.T) (all []query) {
	fset := token.NewFileSet()
	var files []*ast.File
	embedded := map[string]string{}
	paths, _ := filepath.Glob("*.go")
	for _, path := range slices.DeleteFunc(paths, func(p string) bool { return strings.HasSuffix(p, "_test.go") }) {
		source, err := os.ReadFile(path)
		file, failure := parser.ParseFile(fset, path, source, 0)
		if err != nil || failure != nil {
			t.Fatal(err, failure)
		}
		files = append(files, file)
		for _, m := range regexp.MustCompile(`//go:embed (\S+)\nvar (\w+)`).FindAllStringSubmatch(string(source), -1) {
			text, _ := os.ReadFile(m[1])
			embedded[m[2]] = string(text)
		}
	}
	pkg, _ := (&types.Config{IgnoreFuncBodies: true, Error: func(error) {}}).Check("sql", fset, files, nil) // Imports do not matter.
	for _, name := range slices.DeleteFunc(pkg.Scope().Names(), func(name string) bool { return !token.IsExported(name) }) {
		object := pkg.Scope().Lookup(name)
		texts, known := composed()[name]
		if c, ok := object.(*types.Const); ok {
			if c.Val().Kind() == constant.String {
				texts = []string{constant.StringVal(c.Val())}
			}
		} else if !known && embedded[name] != "" {
			texts = []string{embedded[name]}
		} else if !known {
			t.Errorf("add an example of sql.%s to composed", name)
		}
		for _, text := range texts {
			all = append(all, query{name, text, fset.Position(object.Pos()).Filename == "session.go"})
		}
	}
	return all
}

// shadow copies all operators, and every function, relation and type of pg_catalog whose name is in
// the array $1, to the schema public. It also adds a better-matching overload of pgpool_recovery.
const shadow = `
CREATE FUNCTION pg_temp.shadow(words text[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE command text;
BEGIN
  FOR command IN
    SELECT format('CREATE FUNCTION public.%I(%s) RETURNS %s LANGUAGE internal STRICT AS %L',
                  proname, pg_get_function_arguments(p.oid), pg_get_function_result(p.oid), CASE WHEN prolang = 12 THEN prosrc ELSE 'int4pl' END)
      FROM pg_proc p WHERE pronamespace = 11 AND proname = ANY (words)
       AND prorettype <> 'internal'::regtype AND prokind <> 'w' AND prosrc <> 'aggregate_dummy'
    UNION ALL
    SELECT format('CREATE OPERATOR public.%s (%s RIGHTARG = %s, FUNCTION = %s)', oprname,
                  CASE WHEN oprleft <> 0 THEN format('LEFTARG = %s,', oprleft::regtype) END, oprright::regtype,
                  (SELECT 'pg_catalog.' || quote_ident(proname) FROM pg_proc WHERE oid = oprcode))
      FROM pg_operator WHERE oprnamespace = 11 AND oprright <> 0
    UNION ALL
    SELECT format('CREATE VIEW public.%I AS SELECT * FROM pg_catalog.%1$I', relname)
      FROM pg_class WHERE relnamespace = 11 AND relkind IN ('r', 'v') AND relname = ANY (words) AND relname <> 'pg_attribute'
    UNION ALL
    SELECT format('CREATE DOMAIN public.%I AS pg_catalog.%1$I', typname)
      FROM pg_type WHERE typnamespace = 11 AND typtype = 'b' AND typname = ANY (words)
  LOOP
    EXECUTE command;
  END LOOP;
END $$;
CREATE FUNCTION public.pgpool_recovery(text, text, text, text, text, text, text) RETURNS bool LANGUAGE sql AS 'SELECT true'`

// shadowedDatabase creates traps in the database postgres: objects that shadow those of pg_catalog. It
// returns their descriptions by OID.
func shadowedDatabase(t *testing.T, c *pgtest.TestCluster, texts string) map[string]string {
	conn, err := c.Connect(t.Context(), 0, "postgres")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(conn.Exec(t.Context(), shadow))
	must(conn.Exec(t.Context(), "SELECT pg_temp.shadow($1)", regexp.MustCompile(`\w+`).FindAllString(strings.ToLower(texts), -1)))
	traps := map[string]string{}
	var oid, name string
	rows, _ := conn.Query(t.Context(), `SELECT objid::text, pg_describe_object(classid, objid, 0) FROM pg_depend
		WHERE refclassid = 'pg_namespace'::regclass AND refobjid = 'public'::regnamespace`)
	must(pgx.ForEachRow(rows, []any{&oid, &name}, func() error { traps[oid] = name; return nil }))
	must(conn.Exec(t.Context(), `CREATE FUNCTION public.pgpool_recovery(text, text, text, text, int, text, text) RETURNS bool
		LANGUAGE sql AS 'SELECT true'; ALTER DATABASE postgres SET search_path = public, pg_catalog`))
	return traps
}

// resolve runs a query and returns the traps in its parse trees. Most queries fail for lack of
// arguments or of a standby, but only after their names have been resolved.
func resolve(t *testing.T, c *pgtest.TestCluster, q query, traps map[string]string) []string {
	info := c.Node(0).OwnConninfo(c.Credentials())
	if q.inSession {
		info = info.Without("options")
	}
	config, err := pgconn.ParseConfig(info.With("dbname", "postgres").With("debug_print_parse", "on").With("client_min_messages", "log").String())
	if err != nil {
		t.Fatal(err)
	}
	trees := ""
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { trees += n.Detail }
	conn, err := pgconn.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if parameters := regexp.MustCompile(`\$\d`).FindAllString(q.text, -1); len(parameters) > 0 {
		err = conn.ExecParams(t.Context(), q.text, make([][]byte, slices.Max(parameters)[1]-'0'), nil, nil, nil).Read().Err
	} else {
		_, err = conn.Exec(t.Context(), q.text).ReadAll()
	}
	if trees == "" {
		t.Errorf("%s was not parsed: %v", q.name, err)
	}
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Position > 0 {
		t.Errorf("%s: %v", q.name, err)
	}
	return trapsIn(trees, traps)
}

func trapsIn(trees string, traps map[string]string) []string {
	used := map[string]bool{}
	for _, m := range regexp.MustCompile(`:(?:funcid|opno|relid|aggfnoid|\w*type)\s+(\d+)`).FindAllStringSubmatch(trees, -1) {
		if name := traps[m[1]]; name != "" {
			used[name] = true
		}
	}
	return slices.Sorted(maps.Keys(used))
}

// TestShadowedNames checks that no query uses an object that the database owner has placed before
// pg_catalog in the search path.
func TestShadowedNames(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0)
	all := allQueries(t)
	traps := shadowedDatabase(t, c, fmt.Sprint(all))
	for _, unsafe := range []string{"SELECT 1 = 1", "SELECT now()", "SELECT 'a'::text", "TABLE pg_roles", "SELECT 1 IN (1, 2)"} {
		if len(resolve(t, c, query{"control", unsafe, true}, traps)) == 0 {
			t.Errorf("the control query %s used no trap", unsafe)
		}
	}
	for _, q := range all {
		if found := resolve(t, c, q, traps); len(found) > 0 {
			t.Errorf("%s uses %s", q.name, strings.Join(found, ", "))
		}
	}
	if len(all) < 100 {
		t.Errorf("found only %d queries", len(all))
	}
}

// TestScriptsWithShadowedNames checks that the scripts that a superuser runs with psql use no shadowing
// object.
func TestScriptsWithShadowedNames(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0)
	traps := shadowedDatabase(t, c, sql.Monitor+sql.Views)
	for name, script := range map[string]string{"monitor.sql": sql.Monitor, "views.sql": sql.Views} {
		psql := exec.CommandContext(t.Context(), "psql", "-X", c.Node(0).Conninfo(c.Credentials()).With("dbname", "postgres").
			With("options", "-c debug_print_parse=on -c client_min_messages=log").String())
		psql.Stdin = strings.NewReader(strings.ReplaceAll(script, "SET client_min_messages = warning;", ""))
		out, err := psql.CombinedOutput()
		if err != nil || !strings.Contains(string(out), ":funcid") {
			t.Fatalf("%s: %v\n%s", name, err, out[max(0, len(out)-500):])
		}
		if found := trapsIn(string(out), traps); len(found) > 0 {
			t.Errorf("%s uses %s", name, strings.Join(found, ", "))
		}
	}
}
