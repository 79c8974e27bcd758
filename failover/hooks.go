package failover

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/program"
	"github.com/pgherd/pgherd/internal/text"
)

// hookGrace is the time between a hook's SIGTERM and its SIGKILL.
const hookGrace = 5 * time.Second

// maxHookOutput is how many bytes of a hook's output are kept.
const maxHookOutput = 4 << 10

// hookQueue runs shell commands one after another. Only the loop uses it.
type hookQueue struct {
	queue []decide.Action
	busy  bool
	ended chan struct{} // ended signals that the running hook has finished. Its capacity is 1.
}

// queueHook queues a, and starts it if no other hook is running.
func (l *loop) queueHook(ctx context.Context, a decide.Action) {
	l.hooks.queue = append(l.hooks.queue, a)
	l.startNextHook(ctx)
}

func (l *loop) startNextHook(ctx context.Context) {
	h := &l.hooks
	if h.busy || len(h.queue) == 0 {
		return
	}
	a := h.queue[0]
	h.queue, h.busy = h.queue[1:], true
	l.group.Go(func() {
		l.engine.runHook(ctx, a)
		h.ended <- struct{}{}
	})
}

// RunHook runs a hook command for another component and logs the result.
func (e *Engine) RunHook(ctx context.Context, name, command string) {
	e.runHook(ctx, decide.Action{Kind: decide.Hook, Node: cluster.NoNode, Options: decide.CommandOptions{Setting: name, Command: command}})
}

// runHook runs one command. Its output and exit status are only logged; no decision depends on them.
func (e *Engine) runHook(ctx context.Context, a decide.Action) {
	o := decide.OptionsOf[decide.CommandOptions](a)
	began := time.Now()
	output, err := runShell(ctx, o.Command, e.config.Load().CommandTimeout)
	took := time.Since(began).Round(time.Millisecond)
	text := fmt.Sprintf("%s finished after %s", o.Setting, took)
	if err != nil {
		text = fmt.Sprintf("%s failed after %s: %v", o.Setting, took, err)
	}
	if output != "" {
		text += ": " + output
	}
	if err != nil {
		e.log.Error(text, "node", a.Node)
	} else {
		e.log.Info(text, "node", a.Node)
	}
	e.recordEvent(cluster.EventHook, a.Node, text)
}

// runShell runs command, and kills it and its children after timeout.
func runShell(ctx context.Context, command string, timeout time.Duration) (output string, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("timeout of %s exceeded", timeout))
	defer cancel()
	captured := &program.Output{Limit: maxHookOutput}
	cmd, err := program.Command(ctx, command)
	if err != nil {
		return "", err
	}
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = captured, captured, hookGrace
	err = program.Run(cmd, hookGrace)
	if ctx.Err() != nil {
		program.Kill(cmd) // A child that has closed its output may have outlived the shell.
		err = context.Cause(ctx)
	}
	return text.RedactURIs(strings.TrimSpace(string(captured.Data))), err
}
