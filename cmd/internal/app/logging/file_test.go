package logging

import (
	"bufio"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
)

// closeFully closes the log. If Close has timed out, it waits for the remaining lines to be written.
func closeFully(logs *File) {
	began := time.Now()
	logs.Close()
	if time.Since(began) >= logCloseTimeout {
		<-logs.done
	}
}

// TestLogIsUTF8 checks that the log is valid UTF-8 even if a node sends messages in LATIN1.
func TestLogIsUTF8(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "pgherd.log")
	logs, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	New(config.Log{Level: config.LogInfo}, logs).Info("refused", "error", "ung\xfcltiger Wert f\xfcr Größe")
	closeFully(logs)
	text, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(text), "ung\uFFFDltiger Wert f\uFFFDr Größe") {
		t.Errorf("%q, %v", text, err)
	}
}

// TestLogToFullPipe checks that logging to a full pipe does not block, and that the dropped lines are
// counted.
func TestLogToFullPipe(t *testing.T) {
	t.Parallel()
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	logs, err := Open("")
	if err != nil {
		t.Fatal(err)
	}
	logs.writing.Lock()
	logs.file = in
	logs.writing.Unlock()
	log := New(config.Log{Level: config.LogInfo}, logs)
	var lost atomic.Int64
	logs.onDropped = func(n int) { lost.Add(int64(n)) }
	const lines = 100_000
	for range lines {
		log.Info("as long as a line of the log usually is, or somewhat longer")
	}
	read := make(chan int)
	go func() {
		n := 0
		for s := bufio.NewScanner(out); s.Scan(); n++ {
		}
		read <- n
	}()
	closeFully(logs)
	in.Close()
	if n := <-read; n == 0 || n+int(lost.Load()) != lines {
		t.Errorf("%d lines were read and %d lost, of %d", n, lost.Load(), lines)
	}
}
