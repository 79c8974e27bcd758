package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/cluster"
)

// privilege is the level of access that a user has or a command requires. The zero value is the most
// restrictive requirement.
type privilege int

const (
	privilegeAdmin privilege = iota // privilegeAdmin is for console.admin_users.
	privilegeStats                  // privilegeStats is for console.stats_users and console.admin_users.
	privilegeNone                   // privilegeNone is for every user who can log in.
)

func (p privilege) String() string {
	return [...]string{"administrators", "stats users", "everybody"}[p]
}

// covers reports whether a user with privilege p may run a command that requires needed.
func (p privilege) covers(needed privilege) bool { return p <= needed }

// command describes one console command.
type command struct {
	words     []string // words are the keywords that begin the command, in upper case.
	usage     string   // usage describes the arguments. It is "" if there are none.
	help      string   // help is a one-line description. It is "" for a hidden command that only drivers send.
	privilege privilege
	columns   []livesql.Column // columns describes the result. It is nil if the command returns no rows.
	tag       string           // tag is the CommandComplete tag. A command with columns uses "SELECT n" instead.
	parse     func(*args) (runFunc, error)
	details   func() []string // details returns the lines that HELP adds for a view. It is nil for other commands.
	jobs      jobUse
}

// jobUse marks the commands for which the result's columns do not tell whether they change anything.
type jobUse int

const (
	startsJob jobUse = iota + 1
	awaitsJob
)

// hasEffect reports whether the command changes anything outside its session.
func (c *command) hasEffect() bool {
	return c.jobs == startsJob || (c.privilege == privilegeAdmin && c.columns == nil && c.jobs != awaitsJob)
}

// runFunc executes a statement and returns its rows. progress reports a step to the client; it may be
// called from any goroutine and does not block.
type runFunc func(ctx context.Context, progress func(string)) ([][]any, error)

func (c *command) name() string { return strings.Join(c.words, " ") }

// commandTable is a list of commands, in the order in which HELP shows them.
type commandTable []command

// matching returns the commands whose keyword at index depth is word.
func (t commandTable) matching(depth int, word token) commandTable {
	var matches commandTable
	for _, c := range t {
		if depth < len(c.words) && word.is(c.words[depth]) {
			matches = append(matches, c)
		}
	}
	return matches
}

// wordsAt returns the distinct keywords at index depth. It omits hidden commands unless there are no
// others.
func (t commandTable) wordsAt(depth int) []string {
	var shown, hidden []string
	for _, c := range t {
		words := &shown
		if c.help == "" {
			words = &hidden
		}
		if depth < len(c.words) && !slices.Contains(*words, c.words[depth]) {
			*words = append(*words, c.words[depth])
		}
	}
	if len(shown) == 0 {
		return hidden
	}
	return shown
}

// noArgs returns the parse function of a command without arguments.
func noArgs(run runFunc) func(*args) (runFunc, error) {
	return func(a *args) (runFunc, error) { return run, a.end() }
}

// nodeFunc runs a command on one node.
type nodeFunc func(ctx context.Context, node cluster.NodeID, progress func(string)) error

// withNodeArg returns the parse function of a command whose only argument is a node number. end reads
// the rest of the command.
func withNodeArg(topology *cluster.Topology, end func(*args) error, run nodeFunc) func(*args) (runFunc, error) {
	return func(a *args) (runFunc, error) {
		number, err := a.number("a node number")
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context, progress func(string)) ([][]any, error) {
			node, err := findNode(topology, number)
			if err != nil {
				return nil, err
			}
			return nil, run(ctx, node, progress)
		}, end(a)
	}
}
