package admin

import (
	"context"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

func addMember(d Deps) command {
	return command{
		words: []string{"ADD", "MEMBER"},
		usage: "name 'host:port'",
		help:  "add a pgherd that was started with this fleet.name to the fleet, or change the address of a member",
		tag:   "ADD MEMBER",
		parse: func(a *args) (runFunc, error) {
			name, err := memberName(a)
			if err != nil {
				return nil, err
			}
			address := a.peek()
			if address.kind != tokenQuoted {
				a.expected = append(a.expected, "'host:port' at which the other members reach the member")
				return nil, a.fail()
			}
			a.next()
			return requireFleet(d, func(ctx context.Context, progress func(string)) error {
				return d.Fleet.AddMember(ctx, name, address.literal(), progress)
			}), a.end()
		},
	}
}

func removeMember(d Deps) command {
	return command{
		words: []string{"REMOVE", "MEMBER"},
		usage: "name",
		help:  "remove a member from the fleet; if it is still running, its clients' writes wait until it is stopped",
		tag:   "REMOVE MEMBER",
		parse: func(a *args) (runFunc, error) {
			name, err := memberName(a)
			if err != nil {
				return nil, err
			}
			return requireFleet(d, func(ctx context.Context, progress func(string)) error {
				return d.Fleet.RemoveMember(ctx, name, progress)
			}), a.end()
		},
	}
}

func memberName(a *args) (string, error) {
	name, given := a.name()
	if !given {
		a.expected = append(a.expected, "the name of a member")
		return "", a.fail()
	}
	return name.identifier(), nil
}

// requireFleet wraps run so that it fails on a standalone pgherd.
func requireFleet(d Deps, run func(ctx context.Context, progress func(string)) error) runFunc {
	return func(ctx context.Context, progress func(string)) ([][]any, error) {
		if d.Fleet == nil {
			return nil, wire.NewError(sqlstate.NotInPrerequisiteState, "this pgherd is not a member of a fleet").WithHint("add a fleet section to the configuration of " +
				"every member, and restart them")
		}
		return nil, run(ctx, progress)
	}
}
