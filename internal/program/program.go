// Package program runs another program so that pgherd can end it together with its children, and so
// that its output cannot fill the memory. The caller chooses the environment, the user and the timeout.
package program

import (
	"context"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
)

// Run runs cmd, which comes from exec.CommandContext, in a process group of its own. When the context
// ends, the group gets SIGTERM, and SIGKILL if the command is still running after grace. If grace is 0,
// it gets only SIGKILL.
//
// The caller should set cmd.WaitDelay, because a descendant may leave the group and hold the pipes open.
func Run(cmd *exec.Cmd, grace time.Duration) error {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr)
	}
	cmd.SysProcAttr.Setpgid = true
	var killer sync.WaitGroup
	defer killer.Wait()
	running, ended := context.WithCancel(context.Background())
	defer ended()
	cmd.Cancel = func() error {
		if grace == 0 {
			return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		}
		killer.Go(func() {
			if sleep.For(running, grace) {
				Kill(cmd)
			}
		})
		return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM)
	}
	return cmd.Run()
}

// Kill sends SIGKILL to what remains of the process group of cmd, if Run has started it.
func Kill(cmd *exec.Cmd) {
	if cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // An error means that the group has exited.
	}
}

// Output is an io.Writer that keeps the first Limit bytes of a program's output.
type Output struct {
	Limit int
	// OnFull, if set, is called for each write beyond the limit. An error from it closes the pipe, which
	// ends the program with SIGPIPE. Otherwise the rest of the output is discarded.
	OnFull func() error

	Data []byte
	Full bool // Full is set if the program has printed more than Limit bytes.
}

func (o *Output) Write(p []byte) (int, error) {
	room := o.Limit - len(o.Data)
	o.Data = append(o.Data, p[:min(len(p), room)]...)
	if len(p) <= room {
		return len(p), nil
	}
	o.Full = true
	if o.OnFull == nil {
		return len(p), nil
	}
	return len(p), o.OnFull()
}
