package recovery

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestPlanScenarios checks Diagnose and Plan against the scenarios in testdata/diagnose.txt.
func TestPlanScenarios(t *testing.T) {
	t.Parallel()
	file, err := os.Open("testdata/diagnose.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for lines := bufio.NewScanner(file); lines.Scan(); {
		name, rest, ok := strings.Cut(lines.Text(), ":")
		if !ok || strings.HasPrefix(name, "#") {
			continue
		}
		t.Run(name, func(t *testing.T) {
			parts := strings.Split(rest, "|")
			source, node := parseSide(t, parts[0]), parseSide(t, parts[1])
			f := brokenStandby()
			f.PrimaryServer.Timeline, f.PrimaryServer.Position, f.PrimaryServer.History, f.PrimaryServer.OldestWAL = source.Timeline, source.End, source.History, source.oldest
			f.PrimaryServer.Checksums, f.PrimaryServer.SocketInDataDir = source.Checksums, source.socket
			node.SegmentSize = 0x100
			f.Target.WAL, f.Target.Archive, f.Target.WALStore = &node.WALState, node.archive, node.walStore
			f.Target.OwnArchive = node.ownArchive
			want, reason, _ := strings.Cut(strings.TrimSpace(parts[2]), " ")
			got, why := Diagnose(f.PrimaryServer, f.Target)
			if got.String() != want || !strings.Contains(why, reason) {
				t.Errorf("%v: %s; want %s: %s", got, why, want, reason)
			}
			if planned, found := Plan(f); planned != got || len(found) > 0 {
				t.Errorf("planned %v %v, want %v", planned, found, got)
			}
			f.Options.KeepOld = true
			planned, _ := Plan(f)
			warns := strings.Contains(f.unusedOptions(planned), "keep_old")
			if follows := got == Follow; (planned == Rebuild) == follows || warns != follows {
				t.Errorf("with keep_old: planned %v, warning %t", planned, warns)
			}
		})
	}
}

// scenarioSide describes the source or the node of a scenario.
type scenarioSide struct {
	WALState
	oldest     cluster.LSN
	socket     bool
	ownArchive bool
	archive    Archive
	walStore   Archive
}

func parseSide(t *testing.T, text string) scenarioSide {
	t.Helper()
	words := strings.Fields(text)[1:]
	e := scenarioSide{WALState: WALState{CleanShutdown: true, HintsLogged: true}}
	at := parseAt(t, words[0])
	e.Timeline, e.End = at.Timeline, at.Switch
	for i := 1; i < len(words); i++ {
		switch word := words[i]; word {
		case "oldest_wal":
			i++
			e.oldest = parseAt(t, "1@"+words[i]).Switch
		case "standby":
			e.WasStandby = true
		case "crashed":
			e.CleanShutdown = false
		case "checksums":
			e.Checksums = true
		case "socket":
			e.socket = true
		case "restore_command":
			e.ownArchive = true
		case "no_hints":
			e.HintsLogged = false
		case "from":
		case "archive":
			e.archive = archiveOf(t, words[i+1:])
			return e
		case "wal_store":
			e.walStore = archiveOf(t, words[i+1:])
			return e
		default:
			e.History = append(e.History, parseAt(t, word))
		}
	}
	return e
}

// archiveOf returns an archive with a segment for each position, and a history file for each
// TIMELINE@history.
func archiveOf(t *testing.T, positions []string) Archive {
	t.Helper()
	a := Archive{Files: map[string]bool{}}
	for _, word := range positions {
		if timeline, ok := strings.CutSuffix(word, "@history"); ok {
			a.Files["0000000"+timeline+".history"] = true
			continue
		}
		at := parseAt(t, word)
		a.Files[fmt.Sprintf("%08X%08X%08X", uint32(at.Timeline), 0, uint64(at.Switch)/0x100)] = true
	}
	return a
}

func parseAt(t *testing.T, text string) (a cluster.Ancestor) {
	t.Helper()
	if _, err := fmt.Sscanf(text, "%d@%x", &a.Timeline, &a.Switch); err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return a
}

func TestPlanOfUnusableDirectories(t *testing.T) {
	t.Parallel()
	good := WALState{Timeline: 1, End: 0x400, SegmentSize: 0x100, CleanShutdown: true, HintsLogged: true, WasStandby: true}
	for _, c := range []struct {
		name   string
		change func(*Target)
		want   Procedure
		why    string
	}{
		{"good", func(*Target) {}, Follow, ""},
		{"missing", func(t *Target) { t.Directory = DirMissing }, Rebuild, "no usable data directory"},
		{"damaged", func(t *Target) { t.Directory = DirDamaged }, Rebuild, "no usable data directory"},
		{"unfinished", func(t *Target) { t.Incomplete = "a rewind was interrupted" }, Rebuild, "interrupted"},
		{"a file is short", func(t *Target) { t.TruncatedFiles = []string{"base/5/16384"} }, Rebuild, "are truncated on the node, such as base/5/16384"},
		{"a file is lost", func(t *Target) { t.MissingFiles = []string{"base/5/16384"} }, Rebuild, "such as base/5/16384"},
		{"diverged", func(t *Target) {
			t.WAL.End, t.WAL.Timeline, t.TablespaceDirs = 0x500, 2, []TablespaceDir{fastTablespace(NoFiles)}
		}, Rewind, "is not an ancestor of the primary's timeline"},
		{"diverged, and a tablespace has another place", func(t *Target) { t.WAL.Timeline, t.TablespaceDirs = 2, []TablespaceDir{slowTablespace(NoFiles)} }, Rebuild, "slow would be at /hdd/slow"},
		{"unreadable WAL", func(t *Target) { t.WAL, t.WALError = nil, "torn" }, Rebuild, "torn"},
	} {
		f := brokenStandby()
		f.PrimaryServer.Timeline, f.PrimaryServer.Position = 1, 0x500
		wal := good
		f.Target.WAL = &wal
		c.change(f.Target)
		if got, why := Diagnose(f.PrimaryServer, f.Target); got != c.want || !strings.Contains(why, c.why) {
			t.Errorf("%s: %v, %s", c.name, got, why)
		}
	}
}

// TestPlanWithRequestedProcedure checks that Plan uses the requested procedure, unless that procedure
// cannot recover the node.
func TestPlanWithRequestedProcedure(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		asked  Procedure
		end    cluster.LSN // the primary left the timeline at 0x500
		want   Procedure
		refuse string
	}{
		{Undecided, 0x400, Follow, ""},
		{Rebuild, 0x400, Rebuild, ""},
		{Follow, 0x400, Follow, ""},
		{Rewind, 0x400, Undecided, "rewind cannot recover node 1: the node's WAL up to"},
		{Follow, 0x600, Undecided, "follow cannot recover node 1: the node's WAL continues to"},
		{Rewind, 0x600, Rewind, ""},
	} {
		f := brokenStandby()
		f.Options = DefaultOptions(c.asked)
		f.PrimaryServer.Timeline, f.PrimaryServer.Position, f.PrimaryServer.History = 2, 0x900, []cluster.Ancestor{{Timeline: 1, Switch: 0x500}}
		f.Target.WAL = &WALState{Timeline: 1, End: c.end, SegmentSize: 0x100, HintsLogged: true, WasStandby: true, CleanShutdown: true}
		got, found := Plan(f)
		if got != c.want || (c.refuse != "") != (len(found) == 1) || c.refuse != "" && !strings.Contains(found[0].Problem, c.refuse) {
			t.Errorf("%v with WAL up to %s: %v %v", c.asked, c.end, got, found)
		}
	}
	f := brokenStandby() // Obstacles to a base backup do not affect Follow.
	f.PrimaryServer.Timeline, f.PrimaryServer.Position, f.PrimaryServer.FreeSenders, f.Target.Volume.free = 1, 0x500, 1, 0
	f.Target.WAL = &WALState{Timeline: 1, End: 0x400, SegmentSize: 0x100, WasStandby: true}
	if got, found := Plan(f); got != Follow || len(found) > 0 {
		t.Errorf("without space: %v %v", got, found)
	}
}
