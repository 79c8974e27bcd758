// Command summary reads the output of go test -json. It prints a line for each package as it ends, and the output of
// each test that fails. At the end, it repeats the messages of the failures without their logs, lists what the host
// could not run, and counts the tests and subtests. The exit status of go test says whether the run has passed.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

const module = "github.com/pgherd/pgherd/"

// event is a line of go test -json; see go doc test2json.
type event struct {
	Action  string
	Package string
	Test    string // Test is "" for an event of the package itself.
	Output  string
	Elapsed float64
}

// counts has the number of results for each of the actions pass, fail and skip.
type counts map[string]int

func (c counts) String() string {
	return fmt.Sprintf("%d passed, %d failed, %d skipped", c["pass"], c["fail"], c["skip"])
}

// packageRun is the state of a package whose tests are running.
type packageRun struct {
	counts  counts
	outputs map[string][]string // outputs has the output of each unfinished test, and for "" that of the package.
}

type summary struct {
	out         io.Writer
	packages    map[string]*packageRun
	total       counts
	messages    []string       // messages has the lines that describe the failures.
	unavailable map[string]int // unavailable counts the reasons that were given to pgtest.Unavailable.
}

func main() { summarize(os.Stdin, os.Stdout) }

func summarize(in io.Reader, out io.Writer) {
	s := &summary{out: out, packages: map[string]*packageRun{}, total: counts{}, unavailable: map[string]int{}}
	lines := bufio.NewReader(in)
	for {
		line, err := lines.ReadString('\n')
		s.read(line)
		if err != nil {
			break
		}
	}
	s.finish()
}

func (s *summary) read(line string) {
	var e event
	if err := json.Unmarshal([]byte(line), &e); err != nil {
		fmt.Fprint(s.out, line)
		return
	}
	e.Package = strings.TrimPrefix(e.Package, module)
	switch e.Action {
	case "build-output":
		fmt.Fprint(s.out, e.Output)
	case "start":
		s.packages[e.Package] = &packageRun{counts: counts{}, outputs: map[string][]string{}}
	case "output":
		outputs := s.packages[e.Package].outputs
		outputs[e.Test] = append(outputs[e.Test], e.Output)
	case "pass", "fail", "skip":
		if e.Test == "" {
			s.endPackage(e)
		} else {
			s.endTest(e)
		}
	}
}

func (s *summary) endTest(e event) {
	p := s.packages[e.Package]
	output := strings.Join(p.outputs[e.Test], "")
	delete(p.outputs, e.Test)
	s.count(p, e.Action)
	if e.Action == "fail" {
		s.printFailure(e.Package+" "+e.Test, output)
	}
	if _, rest, found := strings.Cut(output, ": skipped because "); found && e.Action == "skip" {
		reason, _, _ := strings.Cut(rest, "\n")
		s.unavailable[reason]++
	}
}

func (s *summary) endPackage(e event) {
	p := s.packages[e.Package]
	switch e.Action {
	case "pass":
		fmt.Fprintf(s.out, "ok    %-36s %6.1f s  %v\n", e.Package, e.Elapsed, p.counts)
	case "fail":
		s.printUnfinished(e.Package)
		fmt.Fprintf(s.out, "FAIL  %-36s %6.1f s  %v\n", e.Package, e.Elapsed, p.counts)
	}
}

// printUnfinished prints the output of a failed package, and that of the tests that a crash or a timeout has ended. A
// package without a failed test counts as one failure, for example if it does not compile or leaks a goroutine.
func (s *summary) printUnfinished(name string) {
	p := s.packages[name]
	for _, test := range slices.Sorted(maps.Keys(p.outputs)) {
		s.printFailure(strings.TrimSpace(name+" "+test), strings.Join(p.outputs[test], ""))
	}
	if p.counts["fail"] == 0 {
		s.count(p, "fail")
	}
}

func (s *summary) count(p *packageRun, action string) {
	p.counts[action]++
	s.total[action]++
}

var (
	// progressLine matches the lines with which go test says that a test starts, pauses or continues, or that a
	// package has ended.
	progressLine = regexp.MustCompile(`(?m)^(=== (RUN|PAUSE|CONT|NAME) .*|PASS|FAIL|FAIL\t\S+\t.*)\n`)
	// message matches a crash, or the first lines of a message. Some errors name their cause only after the first line.
	message = regexp.MustCompile(`(?m)^(panic: |fatal error: |WARNING: DATA RACE|leaked goroutine).*|^ +\w+\.go:\d+: .*(\n {8}.*){0,3}`)
	// serverLog matches a message that is the log of pgherd or of a node.
	serverLog = regexp.MustCompile(`^ +\w+\.go:\d+: (\d+-\d+-\d+T|the server log )`)
)

func (s *summary) printFailure(name, output string) {
	output = progressLine.ReplaceAllString(output, "")
	if output == "" {
		return
	}
	heading := "=== FAIL: " + name
	fmt.Fprintf(s.out, "%s\n%s", heading, output)
	s.messages = append(s.messages, heading)
	for _, text := range message.FindAllString(output, -1) {
		if !serverLog.MatchString(text) {
			s.messages = append(s.messages, strings.Split(text, "\n")...)
		}
	}
}

func (s *summary) finish() {
	if len(s.messages) > 0 {
		fmt.Fprintln(s.out, "\nThe failures, without the logs:")
	}
	for _, line := range s.messages {
		fmt.Fprintf(s.out, "%.400s\n", line)
	}
	if len(s.unavailable) > 0 {
		fmt.Fprintln(s.out, "\nThis host has skipped:")
	}
	for _, reason := range slices.Sorted(maps.Keys(s.unavailable)) {
		fmt.Fprintf(s.out, "  %d of the tests, because %s\n", s.unavailable[reason], reason)
	}
	fmt.Fprintf(s.out, "\n%v\n", s.total)
}
