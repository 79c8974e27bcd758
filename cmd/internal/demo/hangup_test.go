package demo

import (
	"context"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// TestClassifyHangups checks that SIGHUP requests a reload, and stops the demo only if its terminal is
// gone.
func TestClassifyHangups(t *testing.T) {
	var attached atomic.Bool
	attached.Store(true)
	ctx, reloads, stop := classifyHangups(context.Background(), attached.Load)
	defer stop()
	hangUp := func() {
		if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
	}
	hangUp()
	select {
	case <-reloads:
	case <-time.After(time.Minute):
		t.Fatal("no reload")
	}
	if ctx.Err() != nil {
		t.Error("a reload has ended the context")
	}
	attached.Store(false)
	hangUp()
	select {
	case <-ctx.Done():
	case <-time.After(time.Minute):
		t.Fatal("the context was not canceled")
	}
}
