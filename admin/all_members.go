package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// MemberCommand is a command that each member of a fleet executes locally, because of ON ALL MEMBERS.
type MemberCommand struct {
	Text              string `json:"Text"`
	SkipDatabaseCheck bool   `json:"Sure"`              // SkipDatabaseCheck is set if another member already knows the command's database.
	Cluster           string `json:"Cluster,omitempty"` // Cluster is the selected cluster; "" means the default cluster.
}

// ExecuteMemberCommand executes a command that a member of the fleet, possibly this one, has sent.
func (c *Console) ExecuteMemberCommand(ctx context.Context, e MemberCommand, progress func(string)) error {
	if c = c.Cluster(cmp.Or(e.Cluster, config.DefaultCluster)); c == nil {
		return wire.NewError(sqlstate.InvalidParameterValue, "cluster %q does not exist", e.Cluster)
	}
	statements, err := scan(e.Text)
	if err != nil || len(statements) != 1 {
		return errors.Join(err, wire.NewError(sqlstate.SyntaxError, "expected exactly one command: %s", e.Text))
	}
	a := &args{tokens: statements[0], skipDatabaseCheck: e.SkipDatabaseCheck}
	command, err := c.table.find(a)
	if err != nil {
		return err
	}
	run, err := command.parse(a)
	if err != nil {
		return err
	}
	c.log.Info("executing command received from a fleet member", "command", e.Text)
	_, err = run(ctx, progress)
	return err
}

// withAllMembers makes c accept the suffix ON ALL MEMBERS. undo is the command that reverts c if it is
// canceled, or "" if there is none.
func withAllMembers(d Deps, undo string, c command) command {
	parseLocal := c.parse
	c.usage = strings.TrimSpace(c.usage + " [ON ALL MEMBERS]")
	c.parse = func(a *args) (runFunc, error) {
		all := a.cutSuffix("ON", "ALL", "MEMBERS")
		rest := " " + joinWords(a.tokens)
		run, err := parseLocal(a)
		fleet := d.clusters.consoles[0].deps.Fleet
		if err != nil || !all || fleet == nil {
			return run, err
		}
		return func(ctx context.Context, progress func(string)) ([][]any, error) {
			t := broadcast{fleet: fleet, text: strings.TrimSpace(c.name() + rest), progress: progress}
			if d.Name != config.DefaultCluster {
				t.cluster = d.Name
			}
			if undo != "" {
				t.undo = strings.TrimSpace(undo + rest)
			}
			return nil, t.run(ctx)
		}, nil
	}
	return c
}

// cutSuffix removes these keywords from the end of the statement, and reports whether they were there.
func (a *args) cutSuffix(words ...string) bool {
	end := len(a.tokens) - 1
	start := end - len(words)
	if start < 0 {
		return false
	}
	for i, w := range words {
		if !a.tokens[start+i].is(w) {
			return false
		}
	}
	a.tokens = append(slices.Clone(a.tokens[:start]), a.tokens[end])
	return true
}

// broadcast runs one command on all members of the fleet.
type broadcast struct {
	fleet      Fleet
	cluster    string // cluster is MemberCommand.Cluster.
	text, undo string
	progress   func(string)
}

// memberError is the error that one member returned.
type memberError struct {
	member string
	err    error
}

func (b broadcast) run(ctx context.Context) error {
	var names []string
	for _, m := range b.fleet.Members() {
		names = append(names, m.Name)
	}
	done, failed := b.send(ctx, names, MemberCommand{Text: b.text})
	if unknown := failed.membersWithCode(sqlstate.InvalidCatalogName); len(unknown) > 0 && len(done) > 0 {
		more, retryFailed := b.send(ctx, unknown, MemberCommand{Text: b.text, SkipDatabaseCheck: true})
		done = append(done, more...)
		failed = append(slices.DeleteFunc(failed, func(s memberError) bool { return slices.Contains(unknown, s.member) }), retryFailed...)
	}
	if ctx.Err() != nil && b.undo != "" {
		_, undoFailed := b.send(context.WithoutCancel(ctx), done, MemberCommand{Text: b.undo, SkipDatabaseCheck: true})
		failed, done = append(failed, undoFailed...), nil
	}
	return failed.combine(done)
}

// send executes a command on the named members concurrently.
func (b broadcast) send(ctx context.Context, names []string, e MemberCommand) (done []string, failed memberErrors) {
	e.Cluster = b.cluster
	errs := make([]error, len(names))
	var group sync.WaitGroup
	for i, name := range names {
		group.Go(func() {
			errs[i] = b.fleet.Send(ctx, name, e, func(text string) { b.progress(name + ": " + text) })
		})
	}
	group.Wait()
	for i, name := range names {
		if errs[i] == nil {
			done = append(done, name)
		} else {
			failed = append(failed, memberError{name, errs[i]})
		}
	}
	return done, failed
}

type memberErrors []memberError

// membersWithCode returns the members whose error has the given SQLSTATE.
func (errs memberErrors) membersWithCode(code string) (names []string) {
	for _, f := range errs {
		if asSQLError(f.err).Code == code {
			names = append(names, f.member)
		}
	}
	return names
}

// combine merges the errors into one, in which members with the same message are listed together. done
// lists the members on which the command succeeded. The result is nil if there are no errors.
func (errs memberErrors) combine(done []string) error {
	if len(errs) == 0 {
		return nil
	}
	var messages []string
	membersByMessage := map[string][]string{}
	for _, f := range errs {
		m := f.err.Error()
		if membersByMessage[m] == nil {
			messages = append(messages, m)
		}
		membersByMessage[m] = append(membersByMessage[m], f.member)
	}
	for i, m := range messages {
		messages[i] = "on " + joinList(membersByMessage[m], "and") + ": " + m
	}
	first := asSQLError(errs[0].err)
	e := wire.NewError(first.Code, "%s", strings.Join(messages, "; ")).WithHint(first.Hint)
	if len(done) > 0 {
		e.Detail = "The command succeeded on " + joinList(done, "and") + "."
	}
	return e
}
