package stream

import "testing"

func inputWith(data string) *Input {
	in := NewInput()
	in.buffer.w = copy(in.buffer.freeSpace(), data)
	return &in
}

// TestInputIsKeptForRetry checks that consumed bytes can be encoded again until they are discarded.
func TestInputIsKeptForRetry(t *testing.T) {
	t.Parallel()
	in := inputWith("onetwothree")
	in.Consume(6)
	in.DiscardTo(3)
	in.DiscardTo(1) // These bytes are already gone.
	if string(in.Pending()) != "three" || in.Offset() != 6 {
		t.Errorf("%q is pending at %d", in.Pending(), in.Offset())
	}
	in.Rewind()
	if string(in.Pending()) != "twothree" || in.Offset() != 3 {
		t.Errorf("after Rewind, %q is pending at %d", in.Pending(), in.Offset())
	}
}

// TestDroppingEndsWithTheFrame checks that only the bytes of a dropped frame are marked as dropped.
func TestDroppingEndsWithTheFrame(t *testing.T) {
	t.Parallel()
	in := inputWith("dropkeep")
	in.DropFrame(4)
	b, dropped := in.NextChunk()
	in.Consume(len(b))
	if string(b) != "drop" || !dropped {
		t.Errorf("got %q, %v", b, dropped)
	}
	in.StreamFrame(10)
	if b, dropped = in.NextChunk(); string(b) != "keep" || dropped || in.FrameRemaining() != 6 {
		t.Errorf("got %q, %v, with %d bytes to come", b, dropped, in.FrameRemaining())
	}
}

// TestOutputKeepsOrder checks that hidden replies are removed, that local messages follow the earlier
// replies, and that a retry discards only what is not settled.
func TestOutputKeepsOrder(t *testing.T) {
	t.Parallel()
	var o Output
	o.reply.w = copy(o.reply.freeSpace(), "ahbc")
	o.ConsumeFrame([]byte("a"), true)
	o.ConsumeFrame([]byte("h"), false)
	o.Add([]byte("L"))
	o.Settle()
	o.ConsumeFrame([]byte("b"), true)
	o.MoveScannedToLocal()
	if string(o.local) != "aLb" || string(o.Unscanned()) != "c" {
		t.Errorf("%q is waiting, %q is unscanned", o.local, o.Unscanned())
	}
	o.DiscardUnsettled()
	if string(o.local) != "aL" || len(o.Unscanned()) > 0 {
		t.Errorf("before a retry, %q is waiting and %q is unscanned", o.local, o.Unscanned())
	}
}
