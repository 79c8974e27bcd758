package demo

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"
)

// classifyHangups separates the two meanings of SIGHUP. If the process has lost the terminal that it
// started with, the returned context ends. Any other SIGHUP is a reload request and is sent on reloads.
// The caller must call stop.
func classifyHangups(parent context.Context, terminal func() bool) (ctx context.Context, reloads <-chan os.Signal, stop func()) {
	ctx, cancel := context.WithCancel(parent)
	hangups, requests := make(chan os.Signal, 1), make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	attached := terminal()
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case s := <-hangups:
				if attached && !terminal() {
					cancel()
					return
				}
				select {
				case requests <- s:
				default: // A reload is already pending.
				}
			case <-ctx.Done():
				return
			}
		}
	})
	return ctx, requests, func() {
		signal.Stop(hangups)
		cancel()
		wg.Wait()
	}
}

// hasTerminal reports whether the process has a controlling terminal.
func hasTerminal() bool {
	f, err := os.OpenFile("/dev/tty", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		return false
	}
	_ = f.Close()
	return true
}
