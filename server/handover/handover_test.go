package handover

import (
	"io"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// failingSuccessor takes the clients before the one with this ID.
type failingSuccessor struct {
	Successor
	failAt  uint64
	offered []uint64
}

func (s *failingSuccessor) TakeClient(c Client, _ int) error {
	s.offered = append(s.offered, c.ID)
	if c.ID == s.failAt {
		return io.ErrClosedPipe
	}
	return nil
}

// TestRunStopsAtTheFirstError checks that clients are sent in order until one fails, and that all their
// sockets are closed.
func TestRunStopsAtTheFirstError(t *testing.T) {
	t.Parallel()
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_NONBLOCK|unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	defer unix.Close(pipe[0])
	q, to := NewQueue(), &failingSuccessor{failAt: 1}
	scan := func() error {
		defer unix.Close(pipe[1])
		for id := range uint64(3) {
			fd, err := unix.Dup(pipe[1])
			if err != nil {
				return err
			}
			q.Add(Client{ID: id}, fd)
		}
		return nil
	}
	if err := q.Run(t.Context(), to, nil, scan, func() int { return 0 }); err != io.ErrClosedPipe || !slices.Equal(to.offered, []uint64{0, 1}) {
		t.Errorf("offered %v: %v", to.offered, err)
	}
	if n, err := unix.Read(pipe[0], make([]byte, 1)); n != 0 || err != nil {
		t.Errorf("a descriptor is still open: %v", err)
	}
}
