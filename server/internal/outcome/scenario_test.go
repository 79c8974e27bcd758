package outcome

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
)

var rewrite = flag.Bool("rewrite", false, "write the actual output to the scenario files")

// TestScenarios runs testdata/*.txt. A file consists of blocks with facts, "----", and the output. A block
// that begins with a comment starts a new scenario, in which node 0 is the primary and node 1 a standby.
//
// "for 5s" repeats the block's facts in one round each second. The lines tally, dial, open, client,
// backend and lock set the fields of those types; the user is ann and the database app unless they say
// otherwise. A tally with Every=n is seen in every nth round. "standby" and "primary" give the result of test logins, "unanswered" makes node 0 fail to
// answer, "out" takes a node out of service, and "check" makes the rounds those of CHECK.
//
// The output has the number of test logins, and the incidents after the last round.
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no scenarios", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var s *scenario
		var blocks []string
		for block := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
			input, want, _ := strings.Cut(block, "----")
			if strings.HasPrefix(input, "#") {
				s = &scenario{T: t, judge: NewJudge(), now: time.Unix(1e9, 0)}
			}
			got := s.run(input)
			if alarm := strings.Contains(got, "warning ") || strings.Contains(got, "outage "); alarm && filepath.Base(file) == "healthy.txt" {
				t.Errorf("a false alarm in\n%s%s", input, got) // Not even -rewrite accepts one.
			}
			blocks = append(blocks, input+"----\n"+got)
			if got != strings.TrimSpace(want) && !*rewrite {
				t.Errorf("%s:\n%sgot\n%s\nwant%s", file, input, got, want)
			}
		}
		if *rewrite {
			if err := os.WriteFile(file, []byte(strings.Join(blocks, "\n\n")+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

type scenario struct {
	*testing.T
	judge *Judge
	now   time.Time
}

// facts holds the facts of one round.
type facts struct {
	snap             *cluster.Snapshot
	tallies          []Tally
	dials            []Dial
	open             []Pool
	clients          []Client
	nodes            map[cluster.NodeID]Activity
	standby, primary Test
	check            bool
}

func (s *scenario) run(input string) string {
	length, err := time.ParseDuration(regexp.MustCompile(`(?m)^for (.*)`).FindStringSubmatch(input)[1])
	if err != nil {
		s.Fatal(err)
	}
	var o report.Outcomes
	tests, began := 0, s.now
	for s.now.Sub(began) < length {
		f := s.parse(input, s.now.Sub(began))
		s.now = s.now.Add(time.Second)
		s.judge.Advance(s.now, f.snap)
		s.judge.NoteTraffic(f.tallies, f.dials, f.open)
		for _, p := range s.judge.DueTests(f.check) {
			test := map[bool]Test{true: f.primary, false: f.standby}[p.Node == 0]
			test.Pool, test.PrimaryRefuses = p, p.Node != 0 && test.Refused && f.primary.Refused
			s.judge.NoteTest(test)
			tests++
		}
		s.judge.NoteActivity(f.clients, f.nodes)
		o = s.judge.Outcomes()
	}
	var lines []string
	for _, i := range o.Incidents {
		level := map[bool]string{true: "outage", false: "warning"}[i.Outage]
		if i.Advice {
			lines = append(lines, fmt.Sprintf("advice %s: %s", i.Subject, i.Problem))
			continue
		}
		lines = append(lines, fmt.Sprintf("%s %s: %s", level, i.Subject, i.Problem), "  hint: "+i.Hint)
		if i.Command != "" {
			lines = append(lines, "  command: "+i.Command)
		}
	}
	for _, c := range o.Refusals {
		lines = append(lines, fmt.Sprintf("node %d%s: %s", c.Node, map[bool]string{true: " (minor)"}[c.Minor], c.Problem), "  hint: "+c.Hint)
	}
	if lines == nil {
		lines = []string{"healthy"}
	}
	if tests > 0 {
		lines = append(lines, fmt.Sprint("test logins: ", tests))
	}
	return strings.Join(lines, "\n")
}

// parse returns the facts of the round that is elapsed into its block.
func (s *scenario) parse(input string, elapsed time.Duration) facts {
	f := facts{nodes: map[cluster.NodeID]Activity{0: {Backends: map[uint32]Backend{}}, 1: {Backends: map[uint32]Backend{}}},
		snap: &cluster.Snapshot{Nodes: []cluster.NodeState{{Role: cluster.Primary, Status: cluster.Up}, {Node: cluster.Node{ID: 1}, Role: cluster.Standby, Status: cluster.Up}}}}
	for line := range strings.Lines(input) {
		kind, fields, _ := strings.Cut(strings.TrimSpace(line), " ")
		var at struct{ Node cluster.NodeID }
		var e wire.Error
		fill := func(target any) { s.fill("Database=app User=ann "+fields, elapsed, target, &at, &e) }
		switch kind {
		case "#", "for":
		case "check":
			f.check = true
		case "unanswered":
			f.nodes[0] = Activity{Err: fields}
		case "out":
			fill(&at)
			f.snap.Nodes[at.Node].Status = cluster.Down
			if at.Node == 0 {
				f.snap.Primary = cluster.NoNode
			}
		case "tally":
			var t Tally
			var given struct {
				Errors, InWrites, Every int
			}
			s.fill("Database=app User=ann "+fields, 0, &t, &given, &at, &e)
			if given.Errors > 0 {
				t.AddFailure(Failure{&e, Classify(&e, true), at.Node, given.Errors, given.InWrites})
			}
			if given.Every > 0 && s.now.Unix()%int64(given.Every) != 0 {
				continue
			}
			f.tallies = append(f.tallies, t)
		case "dial":
			d := Dial{Last: &e}
			fill(&d)
			f.dials = append(f.dials, d)
		case "open":
			var p Pool
			fill(&p)
			f.open = append(f.open, p)
		case "standby", "primary":
			test := map[string]*Test{"standby": &f.standby, "primary": &f.primary}[kind]
			fill(test)
			test.Err = &e
		case "client":
			var c Client
			fill(&c)
			if strings.Contains(fields, "Request=each") {
				c.Running -= elapsed
			}
			f.clients = append(f.clients, c)
		case "backend":
			b := Backend{Started: 1}
			fill(&b)
			f.nodes[at.Node].Backends[b.PID] = b
		case "lock":
			var l Lock
			s.fill(fields, elapsed, &l, &l.Prepared, &at)
			a := f.nodes[at.Node]
			a.Locks = append(a.Locks, l)
			f.nodes[at.Node] = a
		default:
			s.Fatalf("unknown line %q", line)
		}
	}
	return f
}

// fill sets the fields of structs from Name=value. Durations grow with elapsed, except for Usual. The
// number "each" differs in each round.
func (s *scenario) fill(fields string, elapsed time.Duration, targets ...any) {
	for _, m := range regexp.MustCompile(`(\w+)=('[^']*'|\S+)`).FindAllStringSubmatch(fields, -1) {
		name, text, found := m[1], strings.Trim(m[2], "'"), m[1] == "Database" || m[1] == "User"
		for _, target := range targets {
			if field := reflect.ValueOf(target).Elem().FieldByName(name); field.IsValid() {
				found = true
				s.set(field, name, strings.ReplaceAll(text, "each", fmt.Sprint(s.now.Unix())), elapsed)
			}
		}
		if !found {
			s.Fatalf("unknown field in %q", m[0])
		}
	}
}

func (s *scenario) set(field reflect.Value, name, text string, elapsed time.Duration) {
	number := func(text string) int64 {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			s.Fatal(err)
		}
		return n
	}
	switch field.Interface().(type) {
	case string:
		field.SetString(text)
	case bool:
		field.SetBool(text == "true")
	case time.Time:
		field.Set(reflect.ValueOf(time.Unix(number(text), 0)))
	case time.Duration:
		d, err := time.ParseDuration(text)
		if err != nil {
			s.Fatal(err)
		}
		if name != "Usual" {
			d += elapsed
		}
		field.SetInt(int64(d))
	case []uint32:
		for word := range strings.SplitSeq(text, ",") {
			field.Set(reflect.Append(field, reflect.ValueOf(uint32(number(word)))))
		}
	default:
		field.Set(reflect.ValueOf(number(text)).Convert(field.Type()))
	}
}

func TestClassify(t *testing.T) {
	for _, c := range []struct {
		code, routine, message string
		want                   Fault
	}{
		{"23505", "_bt_check_unique", "", Own},
		{"42601", "scanner_yyerror", "", Mismatch},
		{"25P02", "exec_simple_query", "", Own},
		{"25006", "PreventCommandIfReadOnly", "", Own},
		{"40P01", "DeadLockReport", "", Own},
		{"40001", "ExecUpdate", "", Own},
		{"40001", "ProcessInterrupts", "", Foreign},
		{"40001", "", "", Foreign},
		{"53100", "exec_stmt_raise", "", Own},
		{"53100", "mdextend", "", Damage},
		{"53200", "AllocSetAlloc", "", Foreign},
		{"54000", "GetNewTransactionId", "", NoWrites},
		{"54000", "index_form_tuple", "", Own},
		{"55P03", "heapam_tuple_lock", "", Own},
		{"55P03", "ProcessInterrupts", "", Foreign},
		{"57014", "ProcessInterrupts", "canceling statement due to user request", Own},
		{"57014", "ProcessInterrupts", "canceling statement due to statement timeout", Foreign},
		{"57P01", "", "", Own},
		{"57P01", "ProcessInterrupts", "", Foreign},
		{"58P01", "BeginCopyFrom", "", Own},
		{"58P01", "mdopenfork", "", Foreign},
		{"ZZ123", "of_a_later_version", "", Foreign},
		{"", "", "", Foreign},
	} {
		if got := Classify(&wire.Error{Code: c.code, Routine: c.routine, Message: c.message}, false); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
