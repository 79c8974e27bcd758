package e2e

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/crash"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// describeSessions returns the console's views of the nodes and the sessions, for a test that has failed.
func (r *rig) describeSessions() string {
	ctx, cancel := context.WithTimeout(context.Background(), pgtest.DescribeTimeout)
	defer cancel()
	conn, err := r.connect(ctx, "pgpool", "")
	if err != nil {
		return fmt.Sprintf("The console at port %s is not available: %v\n", r.port, err)
	}
	defer conn.Close(ctx)
	var text strings.Builder
	for _, view := range []string{"POOL_NODES", "CLIENTS", "POOL_SESSIONS", "SERVERS"} {
		results, err := conn.PgConn().Exec(ctx, "SHOW "+view).ReadAll()
		fmt.Fprintf(&text, "SHOW %s at port %s:\n", view, r.port)
		if err != nil {
			fmt.Fprintln(&text, err)
			continue
		}
		text.WriteString(describeRows(results[0]))
	}
	return text.String()
}

// describeRows returns a line for each row, with the names and values of the columns that are not empty.
func describeRows(result *pgconn.Result) string {
	var text strings.Builder
	for _, row := range result.Rows {
		for i, value := range row {
			if len(value) > 0 {
				fmt.Fprintf(&text, "%s=%q ", result.FieldDescriptions[i].Name, value)
			}
		}
		text.WriteString("\n")
	}
	return text.String()
}

// describeProcess returns the sessions and the stacks of one of the processes that p has launched.
func (p *processRig) describeProcess(process *os.Process) string {
	if err := process.Signal(syscall.Signal(0)); err != nil {
		return fmt.Sprintf("Process %d of pgherd has exited.", process.Pid)
	}
	ctx, cancel := context.WithTimeout(context.Background(), pgtest.DescribeTimeout)
	defer cancel()
	stacks, err := crash.RequestStacks(ctx, p.state, process.Pid)
	if err != nil {
		stacks = err.Error()
	}
	return fmt.Sprintf("%sThe goroutines of process %d of pgherd:\n%s", p.describeSessions(), process.Pid, stacks)
}
