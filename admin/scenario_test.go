package admin

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

var rewrite = flag.Bool("rewrite", false, "write the actual output to the golden files")

// TestMain sets the time zone to UTC, so that the output is the same on every host.
func TestMain(m *testing.M) {
	time.Local = time.UTC
	os.Exit(pgtest.Run(m))
}

// TestScenarios runs testdata/*.txt. Each block consists of a line with the protocol (simple, extended
// or both) and the user, a query string, "----", and the output that the client should see.
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no scenarios", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) { runScenarioFile(t, file) })
	}
}

func runScenarioFile(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var blocks []string
	for _, block := range strings.Split(strings.TrimSpace(string(text)), "\n\n") {
		request, want, _ := strings.Cut(block, "----")
		got := runScenarioBlock(t, request, strings.TrimSpace(want))
		blocks = append(blocks, request+"----\n"+got)
	}
	if *rewrite {
		if err := os.WriteFile(file, []byte(strings.Join(blocks, "\n\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func runScenarioBlock(t *testing.T, request, want string) (got string) {
	head, sql, _ := strings.Cut(request, "\n")
	protocol, user, _ := strings.Cut(head, " ")
	protocols := map[string][]string{"simple": {"simple"}, "extended": {"extended"}, "both": {"simple", "extended"}}
	for _, p := range protocols[protocol] {
		got = queryOutput(t, p, user, strings.TrimSuffix(sql, "\n"))
		if got != want && !*rewrite {
			t.Errorf("%s by %s (%s)\ngot:\n%s\nwant:\n%s", sql, user, p, got, want)
		}
	}
	return got
}

var elapsed = regexp.MustCompile(`\(\d+\.\d{3} s\)`)

// queryOutput runs sql in a new session and returns the formatted response.
func queryOutput(t *testing.T, protocol, user, sql string) string {
	var lines []string
	conn := serve(t, testConsole(&fakeEngines{})).connect(t, user, func(n *pgconn.Notice) {
		lines = append(lines, n.Severity+" "+n.Code+": "+elapsed.ReplaceAllString(n.Message, "(0.000 s)"))
	})
	results, err := exec(t.Context(), conn, protocol, sql)
	for _, r := range results {
		lines = append(lines, printResult(r)...)
	}
	if err != nil {
		lines = append(lines, printError(err)...)
	}
	return strings.Join(lines, "\n")
}

func exec(ctx context.Context, conn *pgx.Conn, protocol, sql string) ([]*pgconn.Result, error) {
	if protocol == "simple" {
		return conn.PgConn().Exec(ctx, sql).ReadAll()
	}
	r := conn.PgConn().ExecParams(ctx, sql, nil, nil, nil, nil).Read()
	if r.Err != nil {
		return nil, r.Err
	}
	return []*pgconn.Result{r}, nil
}

func printResult(r *pgconn.Result) []string {
	var lines, names []string
	for _, f := range r.FieldDescriptions {
		names = append(names, f.Name)
	}
	if len(names) > 0 {
		lines = append(lines, strings.Join(names, "|"))
	}
	for _, row := range r.Rows {
		var values []string
		for _, v := range row {
			values = append(values, string(v))
		}
		lines = append(lines, strings.Join(values, "|"))
	}
	if r.CommandTag.String() == "" {
		return append(lines, "= nothing")
	}
	return append(lines, "= "+r.CommandTag.String())
}

func printError(err error) []string {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return []string{err.Error()}
	}
	lines := []string{e.Severity + " " + e.Code + ": " + e.Message}
	if e.Detail != "" {
		lines = append(lines, "DETAIL: "+e.Detail)
	}
	if e.Hint != "" {
		lines = append(lines, "HINT: "+e.Hint)
	}
	if e.Position != 0 {
		lines = append(lines, fmt.Sprintf("POSITION: %d", e.Position))
	}
	return lines
}
