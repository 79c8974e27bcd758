package pgerr

import (
	"fmt"
	"io"
	"testing"
)

// TestSeverities checks that the conversions change the severity of a copy.
func TestSeverities(t *testing.T) {
	t.Parallel()
	fatal := Shutdown()
	if e := ServerFatalError(fmt.Errorf("lost: %w", fatal)); e == nil || IsConnFatal(e) || e.Code != fatal.Code || !IsConnFatal(fatal) {
		t.Errorf("%+v became %+v", fatal, e)
	}
	if ServerFatalError(Canceled()) != nil || !IsConnFatal(AsFatal(Canceled())) {
		t.Error("a cancellation is fatal only after AsFatal")
	}
	if AsFatal(ErrClientGone) != nil || AsClientError(io.EOF).Code != "08006" {
		t.Error("a client that is gone gets no error, and a lost server is a connection failure")
	}
}
