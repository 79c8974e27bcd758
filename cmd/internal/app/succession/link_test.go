package succession

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

type testMessage struct {
	Text string
	Data []byte
}

// TestLink checks that messages of all sizes and their descriptors arrive, through a state_dir with a
// long path.
func TestLink(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("long", 30))
	if link, err := dialPredecessor(dir); link != nil || err != nil {
		t.Fatalf("without a directory: %v, %v", link, err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for range 2 { // The second listenForSuccessors replaces the socket file that the first left behind.
		port, err := listenForSuccessors(dir, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		exchange(t, port, dir)
		if err := port.Close(); err != nil {
			t.Fatal(err)
		}
		if link, err := dialPredecessor(dir); link != nil || err != nil {
			t.Fatalf("without a listener: %v, %v", link, err)
		}
	}
}

func exchange(t *testing.T, port *takeoverPort, dir string) {
	const messages = 300
	senderErr := make(chan error, 1)
	go func() {
		link, err := dialPredecessor(dir)
		for i := 0; err == nil && i < messages; i++ {
			pipe := make([]int, 2)
			if err = unix.Pipe(pipe); err == nil {
				_, _ = unix.Write(pipe[1], []byte{byte(i)})
				err = link.Send(testMessage{Text: "\xff", Data: make([]byte, i*i*5)}, pipe[0])
				unix.Close(pipe[0])
				unix.Close(pipe[1])
			}
		}
		if err == nil {
			err = link.Close()
		}
		senderErr <- err
	}()
	link, err := port.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer link.Close()
	for i := range messages {
		var got testMessage
		if err := link.Receive(&got); err != nil || got.Text != "\xff" || len(got.Data) != i*i*5 {
			t.Fatalf("message %d: %d bytes, %v", i, len(got.Data), err)
		}
		fd, b := link.Socket(), make([]byte, 1)
		if n, err := unix.Read(fd, b); n != 1 || b[0] != byte(i) {
			t.Fatalf("socket %d: %d, %v, %v", i, n, b, err)
		}
		unix.Close(fd)
	}
	if fd := link.Socket(); fd != -1 {
		t.Errorf("unexpected extra socket: %d", fd)
	}
	if err := link.Receive(&testMessage{}); err != io.EOF {
		t.Errorf("after the last message: %v", err)
	}
	if err := <-senderErr; err != nil {
		t.Error(err)
	}
}
