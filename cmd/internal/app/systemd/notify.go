// Package systemd reports pgherd's state to the service manager.
package systemd

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Notifier reports pgherd's state to systemd (sd_notify(3), Type=notify). The zero value sends
// nothing.
type Notifier struct {
	socket   string
	pidFile  string       // pidFile tells the unit's wrapper, packaging/systemd/keeper, which process serves.
	detached *atomic.Bool // detached is set by Detach.
}

// FromEnv reads NOTIFY_SOCKET and KEEPER_PID_FILE and removes them from the environment, so that child
// processes, including PostgreSQL servers, cannot send notifications for pgherd.
func FromEnv() (Notifier, error) {
	socket := os.Getenv("NOTIFY_SOCKET") // A leading @ means an abstract socket, as in package net.
	n := Notifier{socket, os.Getenv("KEEPER_PID_FILE"), new(atomic.Bool)}
	return n, errors.Join(os.Unsetenv("NOTIFY_SOCKET"), os.Unsetenv("KEEPER_PID_FILE"))
}

// Ready reports that pgherd is serving clients. It is called at startup and after a reload.
func (n Notifier) Ready(status string) error {
	var err error
	if n.ownsPIDFile() {
		err = os.WriteFile(n.pidFile, fmt.Appendln(nil, os.Getpid()), 0o644)
	}
	return errors.Join(err, n.send("READY=1", "STATUS="+oneLine(status)))
}

// Finished reports that pgherd exits normally, so that it is not started again.
func (n Notifier) Finished() error {
	if !n.ownsPIDFile() {
		return nil
	}
	return os.RemoveAll(n.pidFile)
}

func (n Notifier) ownsPIDFile() bool { return n.pidFile != "" && !n.detached.Load() }

// Reloading reports that a reload has begun. A call to Ready must follow.
func (n Notifier) Reloading() error {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		return err
	}
	return n.send("RELOADING=1", fmt.Sprintf("MONOTONIC_USEC=%d", now.Nano()/1000))
}

// Detach suppresses further notifications, because a successor has become the service's process.
func (n Notifier) Detach() {
	if n.detached != nil {
		n.detached.Store(true)
	}
}

// SetStatus changes only the displayed status. A shutdown uses it instead of STOPPING=1, which would
// start TimeoutStopSec although SHUTDOWN may wait for clients indefinitely.
func (n Notifier) SetStatus(status string) error { return n.send("STATUS=" + oneLine(status)) }

// ExtendStop asks for d more before a service that is being stopped is killed.
func (n Notifier) ExtendStop(d time.Duration) error {
	return n.send(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", d.Microseconds()))
}

func (n Notifier) send(lines ...string) error {
	if n.socket == "" || n.detached.Load() {
		return nil
	}
	conn, err := net.Dial("unixgram", n.socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write([]byte(strings.Join(lines, "\n")))
	return err
}

func oneLine(text string) string { return strings.ReplaceAll(text, "\n", "; ") }
