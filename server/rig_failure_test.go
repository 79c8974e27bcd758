package server

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// describeSessions describes the clients and the server connections, for a test that has failed.
func (r *rig) describeSessions() string {
	ctx, cancel := context.WithTimeout(context.Background(), pgtest.DescribeTimeout)
	defer cancel()
	return "The clients of pgherd:\n" + describeRows(r.server.Clients(ctx)) +
		"The server connections of pgherd:\n" + describeRows(r.server.Servers(ctx))
}

func describeRows[T any](rows []T, err error) string {
	if err != nil {
		return err.Error() + "\n"
	}
	var text strings.Builder
	for _, row := range rows {
		fmt.Fprintf(&text, "%+v\n", row)
	}
	return text.String()
}

// checkLog fails the test if pgherd has recovered a panic, and prints the log of a test that has failed.
func (r *rig) checkLog() {
	pgtest.FailOnPanic(r, r.log.String())
	if r.Failed() {
		fmt.Fprintf(r.Output(), "The log of pgherd:\n%s", r.log)
	}
}

// callerSource returns the source text of the statement that has called the caller of callerSource.
func callerSource() string {
	_, file, line, _ := runtime.Caller(2)
	file = filepath.Base(file) // Tests run in the directory of their package.
	text, err := os.ReadFile(file)
	if err != nil {
		return fmt.Sprintf("%s:%d", file, line)
	}
	var statement string
	for _, next := range strings.Split(string(text), "\n")[line-1:] {
		statement += next + "\n"
		if strings.Count(statement, "{") <= strings.Count(statement, "}") {
			break
		}
	}
	return strings.Join(strings.Fields(statement), " ")
}

func TestCallerSource(t *testing.T) {
	t.Parallel()
	source := func(func() bool) string { return callerSource() }
	got := source(func() bool {
		return t.Failed()
	})
	if want := "got := source(func() bool { return t.Failed() })"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
