package crash

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/sleep"
)

const (
	crashFile  = "pgherd.crash"  // crashFile has the traces of crashes, oldest first.
	stacksFile = "pgherd.stacks" // stacksFile has the answer to the last stacksSignal.

	// maxCrashFile is the size in bytes at which a starting process sets crashFile aside, so that a crash loop cannot fill
	// the disk.
	maxCrashFile = 4 << 20
	oldSuffix    = ".old"

	stacksSignal = syscall.SIGUSR2 // Earlier releases ignore this signal.
)

// Record saves the trace of a crash of this process in dir, and answers RequestStacks, until stop is called. It does
// nothing if dir is "". Do not defer stop, because deferred calls run before a panic is printed.
func Record(dir string, log hclog.Logger) (stop func()) {
	if dir == "" {
		return func() {}
	}
	if err := redirectCrashes(filepath.Join(dir, crashFile)); err != nil {
		log.Warn("could not open the file for crash traces; they go only to stderr", "error", err)
	}
	requests := make(chan os.Signal, 1)
	signal.Notify(requests, stacksSignal)
	var answering sync.WaitGroup
	answering.Go(func() {
		for range requests {
			path := filepath.Join(dir, stacksFile)
			if err := errors.Join(os.WriteFile(path+".new", []byte(Stacks()), 0o600), os.Rename(path+".new", path)); err != nil {
				log.Warn("could not save the stacks", "error", err)
			}
		}
	})
	return func() {
		signal.Stop(requests)
		close(requests)
		answering.Wait()
		_ = debug.SetCrashOutput(nil, debug.CrashOptions{}) // Without a file, this cannot fail.
	}
}

func redirectCrashes(path string) error {
	if info, err := os.Stat(path); err == nil && info.Size() > maxCrashFile {
		if err := os.Rename(path, path+oldSuffix); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(debug.SetCrashOutput(f, debug.CrashOptions{}), f.Close()) // The runtime keeps a duplicate.
}

// Crashes returns the traces that Record has saved in dir, or "".
func Crashes(dir string) (all string, _ error) {
	if dir == "" {
		return "", nil
	}
	for _, name := range []string{crashFile + oldSuffix, crashFile} {
		path := filepath.Join(dir, name)
		data, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return all, err
		}
		if info, err := os.Stat(path); err == nil && len(data) > 0 {
			all += fmt.Sprintf("The last of these crashes was at %s.\n\n%s\n", info.ModTime().Format(time.RFC3339), Scrub(string(data)))
		}
	}
	return all, nil
}

// RequestStacks returns the stacks of the pgherd process that has called Record for dir.
func RequestStacks(ctx context.Context, dir string, pid int) (string, error) {
	path := filepath.Join(dir, stacksFile)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if err := syscall.Kill(pid, stacksSignal); err != nil {
		return "", fmt.Errorf("could not signal process %d: %w", pid, err)
	}
	for sleep.For(ctx, 50*time.Millisecond) {
		if data, err := os.ReadFile(path); !errors.Is(err, fs.ErrNotExist) {
			return string(data), err
		}
	}
	return "", fmt.Errorf("process %d did not write its stacks", pid)
}
