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

// MemberCommand is a command that each member of a fleet executes locally, because of ON ALL MEMBERS or
// ON MEMBER.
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
	stmt, err := c.parseMemberCommand(e)
	if err != nil {
		return err
	}
	c.log.Info("executing command received from a fleet member", "command", stmt.text)
	_, err = stmt.run(ctx, progress)
	return err
}

// parseMemberCommand returns a statement that runs in this process and in the foreground.
func (c *Console) parseMemberCommand(e MemberCommand) (*statement, error) {
	statements, err := scan(e.Text)
	if err != nil || len(statements) != 1 {
		return nil, errors.Join(err, wire.NewError(sqlstate.SyntaxError, "expected exactly one command: %s", e.Text))
	}
	a := &args{tokens: statements[0], skipDatabaseCheck: e.SkipDatabaseCheck, fromMember: true}
	command, err := c.table.find(a)
	if err != nil {
		return nil, err
	}
	run, err := command.parse(a)
	return &statement{command: command, run: run, text: cmp.Or(a.logText, e.Text)}, err
}

// withAllMembers makes c, which affects one process, accept the suffixes ON ALL MEMBERS and ON MEMBER name. undo is
// the command that reverts c if it is canceled, or "" if there is none.
func withAllMembers(d Deps, undo string, c command) command {
	parseLocal := c.parse
	c.usage = strings.TrimSpace(c.usage + " [ON ALL MEMBERS]")
	c.parse = func(a *args) (runFunc, error) {
		rest, member, addressed := a.cutMembers()
		run, err := parseLocal(a)
		fleet := d.fleet()
		switch {
		case err != nil, a.fromMember, fleet == nil && member == "":
			return run, err
		case !addressed:
			return func(ctx context.Context, progress func(string)) ([][]any, error) {
				progress(c.name() + " affects only member " + fleet.Name() + "; add ON ALL MEMBERS to reach the whole fleet")
				return run(ctx, progress)
			}, nil
		}
		return func(ctx context.Context, progress func(string)) ([][]any, error) {
			names, err := recipients(fleet, member)
			if err != nil {
				return nil, err
			}
			t := broadcast{fleet: fleet, text: strings.TrimSpace(c.name() + " " + rest), progress: progress}
			if d.Name != config.DefaultCluster {
				t.cluster = d.Name
			}
			if undo != "" {
				t.undo = strings.TrimSpace(undo + " " + rest)
			}
			return nil, t.run(ctx, names)
		}, nil
	}
	return c
}

// cutMembers removes ON ALL MEMBERS or ON MEMBER name from the end of the statement. If it has found either, rest is
// the text of the remaining arguments.
func (a *args) cutMembers() (rest, member string, found bool) {
	end := len(a.tokens) - 1
	if end < 3 || !a.tokens[end-3].is("ON") {
		return "", "", false
	}
	if suffix := (&args{tokens: a.tokens[end-2:]}); suffix.try("MEMBER") {
		if name, given := suffix.name(); given {
			member = name.identifier()
		}
		found = member != ""
	} else {
		found = suffix.try("ALL") && suffix.try("MEMBERS")
	}
	if found {
		rest = strings.TrimSuffix(a.tokens[0].rest, a.tokens[end-3].rest)
		a.tokens = append(slices.Clone(a.tokens[:end-3]), a.tokens[end])
	}
	return rest, member, found
}

// recipients returns the named member, or all members if the name is "". fleet may be nil.
func recipients(fleet Fleet, name string) (names []string, _ error) {
	if fleet != nil {
		for _, m := range fleet.Members() {
			if name == "" || (m.Name == name && m.Role != "witness") {
				names = append(names, m.Name)
			}
		}
	}
	if names == nil {
		return nil, wire.NewError(sqlstate.UndefinedObject, "there is no member %q that serves clients", name).
			WithHint("SHOW POOL_FLEET lists the members")
	}
	return names, nil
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

func (b broadcast) run(ctx context.Context, names []string) error {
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
