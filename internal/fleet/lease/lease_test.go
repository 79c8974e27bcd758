package lease

import (
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

var rewrite = flag.Bool("rewrite", false, "write the actual output to testdata")

// TestLeases runs testdata/leases.txt. Each block has commands, a line of dashes, and the expected
// output. The commands are:
//
//	lead LEASE MEMBER...     start a new leader with the given followers
//	wait DURATION            advance the clock
//	answer MEMBER [sent=-DURATION] [settled=GENERATION]   record a reply to a heartbeat sent at that time
//	quiet MEMBER|leader DURATION   record for how long it has supported no earlier leader
//	grant MEMBER             print how long the member may write
//	authority                print how long the leader may write
//	join MEMBER              add a member
//	remove MEMBER            remove a member
//	dismiss MEMBER           stop granting leases to the member
//	writers GENERATION       print the members that may still write under an older snapshot
func TestLeases(t *testing.T) {
	const file = "testdata/leases.txt"
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	s := &script{t: t, now: time.Minute}
	for _, block := range strings.Split(strings.TrimSpace(string(data)), "\n\n") {
		commands, _, _ := strings.Cut(block, "\n----")
		fmt.Fprintf(&got, "%s\n----\n", commands)
		for line := range strings.Lines(commands) {
			if line = strings.TrimSpace(line); !strings.HasPrefix(line, "#") {
				got.WriteString(s.run(strings.Fields(line)))
			}
		}
		got.WriteString("\n")
	}
	text := strings.TrimSpace(got.String()) + "\n"
	if *rewrite {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if text != string(data) {
		t.Errorf("got:\n%s", text)
	}
}

type script struct {
	t      *testing.T
	now    time.Duration
	leases *Table
}

func (s *script) run(words []string) string {
	duration := func(text string) time.Duration {
		d, err := time.ParseDuration(text)
		if err != nil {
			s.t.Fatal(err)
		}
		return d
	}
	generation := func(text string) uint64 {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			s.t.Fatal(err)
		}
		return n
	}
	switch words[0] {
	case "lead":
		s.leases = New(duration(words[1]), s.now, words[2:])
	case "wait":
		s.now += duration(words[1])
	case "answer":
		sent, settled := s.now, uint64(0)
		for _, w := range words[2:] {
			if v, ok := strings.CutPrefix(w, "sent="); ok {
				sent += duration(v)
			} else if v, ok := strings.CutPrefix(w, "settled="); ok {
				settled = generation(v)
			}
		}
		s.leases.RecordReply(words[1], sent, settled)
	case "quiet":
		if words[1] == "leader" {
			s.leases.SetQuietSince(s.now - duration(words[2]))
		} else {
			s.leases.RecordQuiet(words[1], duration(words[2]), s.now)
		}
	case "join":
		s.leases.Join(words[1], s.now)
	case "remove":
		s.leases.Remove(words[1])
	case "dismiss":
		s.leases.SetLeaving(words[1], true)
	case "grant":
		return fmt.Sprintf("%s may write for %v\n", words[1], s.leases.Grant(words[1], s.now))
	case "authority":
		return fmt.Sprintf("the leader may write for %v\n", max(0, s.leases.Authority(s.now)-s.now))
	case "writers":
		return fmt.Sprintf("members that may write under a snapshot before %s: %v\n", words[1], s.leases.Writers(generation(words[1]), s.now))
	default:
		s.t.Fatalf("unknown command %q", words)
	}
	return ""
}
