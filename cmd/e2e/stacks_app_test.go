package e2e

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// stackApp is an application on the table items, with a pool of its own. It takes concurrent requests:
//
//	read ID          answers "TITLE STOCK"
//	write ID STOCK   updates the row in a transaction, and answers "done"
//	execute SQL      runs a statement, and answers "done"
//
// Any other answer describes an error.
type stackApp func(request string) (answer string)

// stackStarter starts an application that connects to a port of 127.0.0.1. It also returns the versions of its packages.
type stackStarter func(t *testing.T, port string) (app stackApp, versions string)

const stackTimeout = 2 * time.Minute

// stackProcess returns a starter for a program in the directory stacks. The program first prints its versions. It then
// reads a request from each line of its input, and prints a line with the answer. Both lines start with the same number.
func stackProcess(installed string, command ...string) stackStarter {
	return func(t *testing.T, port string) (stackApp, string) {
		cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "LANG=C.UTF-8", "NODE_PATH=" + filepath.Join(installed, "npm/node_modules"),
			"PGHOST=127.0.0.1", "PGPORT=" + port, "PGUSER=app", "PGPASSWORD=app", "PGDATABASE=bench"}
		p := &stackPipes{ended: make(chan struct{})}
		cmd.Stderr = &p.stderr
		var output io.Reader
		var err error
		if p.input, err = cmd.StdinPipe(); err == nil {
			output, err = cmd.StdoutPipe()
		}
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(output)
		started := lines.Scan()
		versions := lines.Text()
		go func() {
			p.deliver(lines)
			_ = cmd.Wait() // The end of the test kills the program.
			close(p.ended)
		}()
		t.Cleanup(func() { <-p.ended })
		if !started {
			<-p.ended
			t.Fatalf("could not start %q: %s", command, &p.stderr)
		}
		return p.ask, versions
	}
}

// stackPipes matches the answers of a program with its requests.
type stackPipes struct {
	input    io.Writer
	stderr   logTail
	ended    chan struct{}
	requests atomic.Int64
	waiting  sync.Map // waiting has a channel for the number of each request.
}

func (p *stackPipes) deliver(lines *bufio.Scanner) {
	for lines.Scan() {
		number, answer, _ := strings.Cut(lines.Text(), " ")
		if reply, ok := p.waiting.LoadAndDelete(number); ok {
			reply.(chan string) <- answer
		}
	}
}

func (p *stackPipes) ask(request string) string {
	number, reply := fmt.Sprint(p.requests.Add(1)), make(chan string, 1)
	p.waiting.Store(number, reply)
	_, _ = fmt.Fprintln(p.input, number, request) // This fails only if the program has ended.
	select {
	case answer := <-reply:
		return answer
	case <-p.ended:
		return "the program has ended: " + p.stderr.String()
	case <-time.After(stackTimeout):
		return "no answer: " + p.stderr.String()
	}
}
