package logging

import (
	"bytes"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	maxUnwritten    = 1 << 20     // maxUnwritten limits the buffered log output, in bytes.
	logCloseTimeout = time.Second // logCloseTimeout is how long Close waits for the buffer to be written.
)

// File is the log's destination: stderr, or a file that can be reopened by name after rotation. A
// goroutine does the writing, so that a caller such as an event loop never blocks. If the buffer fills
// up, for example because a pipe is not being read, lines are dropped and their number is logged later.
type File struct {
	path      string        // path is "" for stderr.
	onDropped func(int)     // onDropped logs the number of dropped lines. Set it before the first Write.
	pending   chan struct{} // pending has one slot and signals that there are lines to write.
	done      chan struct{} // done is closed when the writer goroutine has exited.

	writing sync.Mutex // writing is held while file is written to or replaced. Lock it before mu.
	file    *os.File

	mu      sync.Mutex // mu guards the following fields.
	lines   []byte     // lines is the output that has not been written yet.
	dropped int        // dropped counts the lines dropped since the last flush.
	closed  bool
}

// Open opens the log file at path, or stderr if path is "". The caller must call Close.
func Open(path string) (*File, error) {
	l := &File{path: path, file: os.Stderr, onDropped: func(int) {}, pending: make(chan struct{}, 1), done: make(chan struct{})}
	if err := l.Reopen(); err != nil {
		return nil, err
	}
	go l.run()
	return l, nil
}

// Write buffers one line. It never blocks and never fails.
func (f *File) Write(line []byte) (int, error) {
	f.mu.Lock()
	if len(f.lines)+len(line) > maxUnwritten {
		f.dropped++
	} else {
		f.lines = append(f.lines, line...)
	}
	f.mu.Unlock()
	f.wake()
	return len(line), nil
}

func (f *File) wake() {
	select {
	case f.pending <- struct{}{}:
	default: // A wake-up is already pending.
	}
}

func (f *File) run() {
	defer close(f.done)
	for range f.pending {
		f.writing.Lock()
		dropped, closed := f.flush()
		f.writing.Unlock()
		if dropped > 0 {
			f.onDropped(dropped)
		}
		if closed {
			return
		}
	}
}

// flush writes the buffered lines. It replaces invalid UTF-8, which messages from the nodes may
// contain, because journald shows such lines only as "blob data". f.writing must be held.
func (f *File) flush() (dropped int, closed bool) {
	f.mu.Lock()
	lines := f.lines
	dropped, closed = f.dropped, f.closed
	f.lines, f.dropped = nil, 0
	f.mu.Unlock()
	_, _ = f.file.Write(bytes.ToValidUTF8(lines, []byte("\uFFFD"))) // There is nowhere to report an error.
	return dropped, closed
}

// Reopen switches to the file that currently has the configured name, and creates it if necessary.
// After an error, logging continues in the old file.
func (f *File) Reopen() error {
	if f.path == "" {
		return nil
	}
	next, err := os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		return fmt.Errorf("log.file: %w", err)
	}
	f.writing.Lock()
	defer f.writing.Unlock()
	if dropped, _ := f.flush(); dropped > 0 {
		defer f.onDropped(dropped)
	}
	if f.file != os.Stderr {
		_ = f.file.Close() // The file has no buffered data to lose.
	}
	f.file = next
	return nil
}

// Close writes the remaining lines. It waits at most logCloseTimeout.
func (f *File) Close() {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.wake()
	select {
	case <-f.done:
	case <-time.After(logCloseTimeout):
	}
}

// Path returns the file's name, or "" for stderr.
func (f *File) Path() string { return f.path }

// ReopenOnHangup makes SIGHUP reopen the log file, and do nothing else, until stop is called.
func (f *File) ReopenOnHangup() (stop func()) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	var group sync.WaitGroup
	group.Go(func() {
		for range hangups {
			_ = f.Reopen() // After an error, logging continues in the old file.
		}
	})
	return func() {
		signal.Stop(hangups)
		close(hangups)
		group.Wait()
	}
}

// ReportDrops makes the file report to log how many lines it has dropped. Call it before the first Write.
func (f *File) ReportDrops(log hclog.Logger) {
	f.onDropped = func(lines int) {
		log.Warn("log lines dropped because the log destination was not keeping up", "lines", lines)
	}
}
