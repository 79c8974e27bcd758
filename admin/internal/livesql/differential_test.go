package livesql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// dashboardCatalog returns small versions of the console's views.
func dashboardCatalog() *Catalog {
	at := time.Date(2024, 5, 6, 7, 8, 9, 500000000, time.UTC)
	table := func(name, columns string, rows ...[]any) *Table {
		return systemTable(name, columns, func() [][]any { return rows })
	}
	nodes := table("pool_nodes", "node_id:int4 hostname:text up:bool lb_weight:numeric delay:int8 since:timestamptz",
		[]any{0, "a.example", true, 0.25, 0, at}, []any{1, "b.example", true, 0.75, 4096, at.Add(time.Hour)},
		[]any{2, "c_x", false, 0.0, nil, nil})
	clients := table("clients", "id:int8 usr:text db:text state:text node_id:int4 wait:interval connect_time:timestamptz query:text",
		[]any{7, "app", "shop", "active", 0, time.Second, at, "select 1"},
		[]any{8, "app", "shop", "idle", 1, 90 * time.Minute, at.Add(-26 * time.Hour), ""},
		[]any{9, "joe", "shop", "active", 1, 26 * time.Hour, at.Add(25 * time.Minute), nil},
		[]any{10, "joe", "other", "waiting", nil, 1500 * time.Millisecond, at.Add(40 * 24 * time.Hour), "it's"},
		[]any{11, "ann", "other", "idle", 2, time.Duration(0), at.Add(time.Second), "a,b \"c\""})
	pools := table("pools", "database:text usr:text cl_active:int8 cl_waiting:int8 sv_idle:int4 maxwait:float8 mode:text",
		[]any{"shop", "app", 12, 0, 3, 0.0, "transaction"}, []any{"shop", "joe", 3, 2, 0, 1.75, "session"},
		[]any{"other", "joe", 0, 1, 0, 10.5, "transaction"}, []any{"other", "ann", 1, 0, 1, 0.125, "transaction"},
		[]any{"empty", "ann", 0, 0, 0, nil, nil})
	return NewCatalog([]*Table{nodes, clients, pools})
}

// TestAsPostgreSQL checks the expected results in postgresql.txt against PostgreSQL, using tables with
// the same rows.
func TestAsPostgreSQL(t *testing.T) {
	pgtest.Requires(t, 14, "an EXTRACT that returns numeric")
	c, conn := dashboardCatalog(), referenceServer(t)
	load(t, c, conn)
	for _, one := range readQueryCases(t, "postgresql.txt") {
		if pgtest.Major(t) < 15 && strings.Contains(one.sql, "regexp_substr") {
			continue
		}
		if got, want := normalizeResult(one.want), normalizeResult(postgresResult(t.Context(), conn, one.sql)); got != want {
			t.Errorf("%s\nin the file:\n%s\nPostgreSQL:\n%s", one.sql, got, want)
		}
	}
}

// referenceServer connects to a database that has the console's locale and time zone.
func referenceServer(t *testing.T) *pgx.Conn {
	t.Helper()
	setup := pgtest.Cluster(t, 0).Conn(0)
	const create = "CREATE DATABASE reference TEMPLATE template0 ENCODING 'UTF8' LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'"
	if _, err := setup.Exec(t.Context(), create); err != nil {
		t.Fatal(err)
	}
	cfg := setup.Config()
	cfg.Database = "reference"
	maps.Copy(cfg.RuntimeParams, map[string]string{"TimeZone": "UTC", "search_path": "public",
		"log_min_messages": "fatal", "log_statement": "none"})
	conn, err := pgx.ConnectConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(context.Background()) })
	return conn
}

func load(t *testing.T, c *Catalog, conn *pgx.Conn) {
	t.Helper()
	script := ""
	for _, table := range c.tables {
		var columns []string
		for _, column := range table.Columns {
			columns = append(columns, column.Name+" "+column.Type.String())
		}
		script += "CREATE TEMP TABLE " + table.Name + " (" + strings.Join(columns, ", ") + "); "
		rows, err := table.Rows(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, row := range rows {
			values := make([]string, len(row))
			for i, v := range NormalizeRow(row) {
				values[i] = "NULL"
				if v != nil {
					values[i] = quoteText(string(AppendText(nil, v, table.Columns[i])))
				}
			}
			script += "INSERT INTO " + table.Name + " VALUES (" + strings.Join(values, ", ") + "); "
		}
	}
	if _, err := conn.Exec(t.Context(), script); err != nil {
		t.Fatal(err)
	}
}

// postgresResult runs sql on PostgreSQL and formats the result as queryResult does.
func postgresResult(ctx context.Context, conn *pgx.Conn, sql string) string {
	rows, err := conn.Query(ctx, sql, pgx.QueryExecModeSimpleProtocol)
	var lines []string
	for err == nil && rows.Next() {
		lines = append(lines, strings.Join(mapSlice(rows.RawValues(), func(v []byte) string {
			if v == nil {
				return "NULL"
			}
			return string(v)
		}), "|"))
	}
	if err == nil {
		err = rows.Err()
	}
	if failed, ok := errors.AsType[*pgconn.PgError](err); ok {
		return failed.Code + " at "
	}
	if err != nil {
		return err.Error()
	}
	heads := mapSlice(rows.FieldDescriptions(), func(f pgconn.FieldDescription) string {
		if typ := TypeOf(f.DataTypeOID); typ.OID() == f.DataTypeOID {
			return f.Name + " " + types[typ].name
		}
		return fmt.Sprint(f.Name, " ", f.DataTypeOID)
	})
	return strings.Join(append([]string{strings.Join(heads, "|")}, lines...), "\n")
}

// normalizeResult removes the expected differences between results: PostgreSQL prints more digits and
// words its errors differently.
func normalizeResult(result string) string {
	if code := errorCode(result); code != "" {
		return strings.Replace(code, "22004", "22023", 1) // PostgreSQL 16 and older report 22023.
	}
	lines := strings.Split(result, "\n")
	heads := strings.Split(lines[0], "|")
	for i, line := range lines[1:] {
		values := strings.Split(line, "|")
		for j, head := range heads {
			f, err := strconv.ParseFloat(values[j], 64)
			if err == nil && (strings.HasSuffix(head, " numeric") || strings.HasSuffix(head, " float8")) {
				values[j] = fmt.Sprintf("%.12g", f)
			}
		}
		lines[i+1] = strings.Join(values, "|")
	}
	return strings.Join(lines, "\n")
}
