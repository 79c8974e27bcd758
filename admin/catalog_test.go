package admin

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgtype"
)

// TestCatalogAnswers checks that the kinds of queries that tools send get the true answer or an error.
func TestCatalogAnswers(t *testing.T) {
	conn := serve(t, testConsole(&fakeEngines{})).connect(t, "stats", nil).PgConn()
	const onPath = `table_schema IN (SELECT CASE path[n] WHEN '"$user"' THEN user ELSE trim(path[n]) END
		FROM string_to_array(current_setting('search_path'), ',') path, generate_series(array_lower(path, 1), array_upper(path, 1)) n)`
	const byList = "SELECT count(*) FROM pool_nodes WHERE node_id = ANY($1)"
	for _, c := range []struct {
		query, want string
		list        string
		oid         uint32
	}{
		{query: "SELECT * FROM pg_stat_replication", want: "42P01"},
		{query: "SELECT 1 FROM pool_nodes LEFT JOIN pg_stat_activity ON true", want: "42P01"},
		{query: "SELECT reltuples FROM pg_class", want: "42703"},
		{query: "SELECT tgname FROM pg_class LEFT JOIN pg_trigger ON true", want: "42703"},
		{query: "SELECT count(tgname) FROM pg_trigger", want: "42703"},
		{query: "SELECT current_setting('max_connections')", want: "42704"},
		{query: "SELECT tgname FROM pg_class JOIN pg_trigger ON true", want: "no rows"},
		{query: "SELECT typalign FROM pg_type JOIN pg_namespace n ON n.oid = typnamespace", want: "42703"},
		{query: "SELECT typname FROM pg_type LEFT JOIN pg_proc p ON p.oid = typreceive", want: "no rows"},
		{query: "SELECT typinput FROM pg_type LEFT JOIN pg_range ON rngtypid = oid WHERE oid = 23", want: "[int4in]"},
		{query: "SELECT typinput FROM pg_type WHERE typname = 'date'", want: "[date_in]"},
		{query: "SELECT min(typname) FROM pg_type WHERE typinput = 'pg_catalog.array_in'::regproc", want: "[_int4]"},
		{query: "SELECT min(typname) FROM pg_type WHERE typinput = 'array_in(cstring,oid,integer)'::regprocedure", want: "[_int4]"},
		{query: "SELECT count(*) FROM pg_extension", want: "[0]"},
		{query: "SELECT oid FROM pg_type WHERE oid = to_regtype('hstore')", want: "no rows"},
		{query: "SELECT pg_advisory_unlock_all()", want: "[]"},
		{query: `SELECT version() ~ '^pgherd .*PostgreSQL \d'`, want: "[t]"},
		{query: "SELECT table_type FROM information_schema.tables WHERE table_catalog = current_database() AND table_name = 'pools' AND " + onPath, want: "[VIEW]"},
		{query: `SELECT data_type FROM information_schema.columns WHERE table_name = (parse_ident('"public".POOL_NODES'))[2]`, want: "[integer]"},
		{query: "SELECT parse_ident('a, b')", want: "22023"},
		{query: byList, list: "{0,1}", oid: pgtype.Int2ArrayOID, want: "[2]"},
		{query: byList, list: "{0,1}", oid: pgtype.Float8ArrayOID, want: "0A000"},
		{query: "WITH RECURSIVE typeinfo_tree(...", list: "{1007}", want: "[b]"},
	} {
		var values [][]byte
		var oids []uint32
		if c.list != "" {
			values, oids = [][]byte{[]byte(c.list)}, []uint32{c.oid}
		}
		result, got := conn.ExecParams(t.Context(), c.query, values, oids, nil, nil).Read(), "no rows"
		if result.Err != nil {
			got = result.Err.Error()
		} else if len(result.Rows) > 0 {
			got = "[" + string(result.Rows[0][0]) + "]"
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.query, got, c.want)
		}
	}
}

// TestEmptyAnswerKeepsParameterTypes checks a binary smallint, which is how psycopg sends a small number.
func TestEmptyAnswerKeepsParameterTypes(t *testing.T) {
	conn := serve(t, testConsole(&fakeEngines{})).connect(t, "stats", nil).PgConn()
	result := conn.ExecParams(t.Context(), "SELECT tgname FROM pg_trigger WHERE tgnargs = $1",
		[][]byte{{0, 1}}, []uint32{pgtype.Int2OID}, []int16{pgtype.BinaryFormatCode}, nil).Read()
	if result.Err != nil || len(result.Rows) > 0 {
		t.Errorf("got %q and %v, want no rows", result.Rows, result.Err)
	}
}
