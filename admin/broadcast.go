package admin

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// broadcast runs one command on several members of the fleet at once.
type broadcast struct {
	fleet    Fleet
	command  MemberCommand
	undo     string // undo is the text of the opposite command if this one must succeed everywhere or nowhere.
	progress func(string)
}

// undoTimeout is how long a member may take to undo a command.
const undoTimeout = 10 * time.Second

func (b broadcast) run(ctx context.Context, names []string) error {
	if b.undo != "" {
		return b.runOrUndo(ctx, names)
	}
	errs := make([]error, len(names))
	var group sync.WaitGroup
	for i, name := range names {
		group.Go(func() { errs[i] = b.send(ctx, name, b.command) })
	}
	group.Wait()
	done, failed := splitByResult(names, errs)
	return failed.combine(done)
}

func (b broadcast) send(ctx context.Context, member string, c MemberCommand) error {
	return b.fleet.Send(ctx, member, c, func(text string) { b.progress(member + ": " + text) })
}

// runOrUndo ends at the first failure. Each member then frees its clients at once, even if another one hangs.
func (b broadcast) runOrUndo(ctx context.Context, names []string) error {
	b.command.ID = rand.Text()
	undo := MemberCommand{Text: b.undo, SkipDatabaseCheck: true, Cluster: b.command.Cluster, Undoes: b.command.ID}
	errs, undoErrs := make([]error, len(names)), make([]error, len(names))
	attempt, end := context.WithCancel(ctx)
	var sending, all sync.WaitGroup
	succeeded := make(chan struct{}) // succeeded is closed before attempt ends, if no member has failed.
	for i, name := range names {
		sending.Add(1)
		all.Go(func() {
			err := b.send(attempt, name, b.command)
			if err != nil && attempt.Err() == nil { // Later errors may only result from the end of the attempt.
				errs[i] = err
				end()
			}
			sending.Done()
			<-attempt.Done()
			mayHaveRun := err == nil || asSQLError(err).Code == sqlstate.ConnectionFailure
			if mayHaveRun && !isClosed(succeeded) {
				limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
				defer cancel()
				if undoErr := b.send(limited, name, undo); err == nil {
					undoErrs[i] = undoErr
				}
			}
		})
	}
	sending.Wait()
	if attempt.Err() == nil {
		close(succeeded)
	}
	end()
	all.Wait()
	if isClosed(succeeded) {
		return nil
	}
	return b.undoneError(ctx, names, errs, undoErrs)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// undoneError returns the error of runOrUndo. errs and undoErrs have the results of each of the named members.
func (b broadcast) undoneError(ctx context.Context, names []string, errs, undoErrs []error) error {
	_, failed := splitByResult(names, errs)
	e := wire.NewError(sqlstate.QueryCanceled, "%s was canceled", b.command.Text)
	if len(failed) > 0 {
		e = asSQLError(failed.combine(nil))
	}
	e.Detail = "The command was undone where it had succeeded."
	var each []string
	for _, name := range names {
		if isReachable(b.fleet, name) && !slices.ContainsFunc(failed, func(f memberError) bool { return f.member == name }) {
			each = append(each, fmt.Sprintf("%s ON MEMBER %s", b.command.Text, quoteMember(name)))
		}
	}
	if e.Code == sqlstate.ConnectionFailure && len(each) > 0 {
		e.Hint = "if that member is stopped, run " + strings.Join(each, "; ")
	}
	if _, held := splitByResult(names, undoErrs); len(held) > 0 {
		e.Detail = fmt.Sprintf("The command could not be undone %v.", held.combine(nil))
		e.Hint = fmt.Sprintf("run %s ON ALL MEMBERS", b.undo)
	} else if len(failed) == 0 && ctx.Err() != nil {
		return fmt.Errorf("%s was undone on all members: %w", b.command.Text, ctx.Err())
	}
	return e
}

// quoteMember returns a member's name as a statement must have it.
func quoteMember(name string) string {
	if strings.Trim(name, "abcdefghijklmnopqrstuvwxyz_0123456789") == "" && name >= "_" {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// memberError is the error that one member returned.
type memberError struct {
	member string
	err    error
}

type memberErrors []memberError

// splitByResult returns the members whose element of errs is nil, and the others with their errors.
func splitByResult(names []string, errs []error) (done []string, failed memberErrors) {
	for i, name := range names {
		if errs[i] == nil {
			done = append(done, name)
		} else {
			failed = append(failed, memberError{name, errs[i]})
		}
	}
	return done, failed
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
