package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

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
	// ID identifies a command that may have to be undone. Undoes has the ID of the command to undo. An earlier
	// release ignores it and runs Text, which is then the opposite command.
	ID     string `json:"ID,omitempty"`
	Undoes string `json:"Undoes,omitempty"`
}

// ExecuteMemberCommand executes a command that a member of the fleet, possibly this one, has sent.
func (c *Console) ExecuteMemberCommand(ctx context.Context, e MemberCommand, progress func(string)) error {
	c = c.Cluster(cmp.Or(e.Cluster, config.DefaultCluster))
	if c == nil {
		return wire.NewError(sqlstate.InvalidParameterValue, "cluster %q does not exist", e.Cluster)
	}
	stmt, err := c.parseMemberCommand(e)
	if err != nil {
		return err
	}
	// A takeover waits for the whole command, because it cuts this process off from the other members.
	if err := c.deps.takeover.enter(ctx, stmt); err != nil {
		return err
	}
	defer c.deps.takeover.leave(stmt)
	ctx = context.WithValue(ctx, allowTakeoverKey{}, nil)
	if e.Undoes != "" {
		c.undos.run(e.Undoes)
		return nil
	}
	if e.ID != "" {
		ctx = c.undos.collect(ctx, e.ID)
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
// the opposite of a command that holds clients, which must call offerUndo. For other commands it is "".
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
		database := a.database
		return func(ctx context.Context, progress func(string)) ([][]any, error) {
			names, err := recipients(fleet, member)
			if err != nil {
				return nil, err
			}
			t := broadcast{fleet: fleet, command: MemberCommand{Text: strings.TrimSpace(c.name() + " " + rest)}, progress: progress}
			if database != nil { // Otherwise each member decides, because only it may have paused a database that is gone.
				_, unknown := findDatabase(ctx, d, *database)
				t.command.SkipDatabaseCheck = unknown == nil
			}
			if d.Name != config.DefaultCluster {
				t.command.Cluster = d.Name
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

// recipients returns the named member, or all that serve clients if the name is "". fleet may be nil.
func recipients(fleet Fleet, name string) (names []string, _ error) {
	if fleet != nil {
		for _, m := range fleet.Members() {
			if (name == "" || m.Name == name) && m.Role != "witness" {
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
