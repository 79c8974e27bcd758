// Package crash keeps a panic in one session from ending the process, and saves the stack traces for a bug report.
//
// Catch and Log deal with panics that the process survives. Record has the Go runtime write the trace of a fatal one to
// state_dir, and writes the current stacks there on a signal, which works even if the event loops hang.
//
// Every trace that this package returns has passed through Scrub, so that users can send it to others.
package crash

import (
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// ErrPanic is the error of Catch.
var ErrPanic = errors.New("internal error; please run pgherd bugreport, and report the bug")

// Catch calls f, which works for one session. If f panics, it logs that and returns ErrPanic. The caller should then end
// the session.
func Catch(log hclog.Logger, f func()) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			Log(log, cause)
			err = ErrPanic
		}
	}()
	f()
	return nil
}

// maxSurvived is the number of traces that Survived keeps. The first ones matter most, because they may cause the others.
const maxSurvived = 20

var survived struct {
	sync.Mutex
	traces []string
}

// Observer, if not nil, is told of each panic that Log sees. Tests set it before they start anything.
var Observer func(cause any, stack string)

// LogMessage begins the line that Log writes.
const LogMessage = "session panicked"

// Log logs a panic that a deferred function on the same goroutine has just recovered.
func Log(log hclog.Logger, cause any) {
	stack := string(debug.Stack())
	if Observer != nil {
		Observer(cause, stack)
	}
	log.Error(LogMessage, "panic", fmt.Sprint(cause), "stack", stack)
	survived.Lock()
	defer survived.Unlock()
	if len(survived.traces) < maxSurvived {
		trace := Scrub(fmt.Sprintf("panic: %v\n\n%s", cause, stack))
		survived.traces = append(survived.traces, time.Now().Format(time.RFC3339)+"\n"+trace)
	}
}

// Survived returns the traces of the first panics that Log has seen, or "".
func Survived() string {
	survived.Lock()
	defer survived.Unlock()
	return strings.Join(survived.traces, "\n")
}
