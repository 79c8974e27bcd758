package node

import (
	"context"
	"io"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/pgherd/pgherd/internal/sleep"
)

// connectNotingAnswers opens a connection that calls sleep.NoteAnswer for each step of its login, and later for
// each statement that succeeds.
func connectNotingAnswers(ctx context.Context, config *pgx.ConnConfig) (*pgx.Conn, error) {
	var login atomic.Pointer[context.Context]
	login.Store(&ctx)
	defer login.Store(nil)
	build := config.BuildFrontend
	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		stream := loginStream{r, w, &login}
		stream.noteAnswer() // The host has accepted the connection.
		return build(stream, stream)
	}
	if config.Tracer == nil {
		config.Tracer = answerTracer{}
	}
	return pgx.ConnectConfig(ctx, config)
}

type loginStream struct {
	r     io.Reader
	w     io.Writer
	login *atomic.Pointer[context.Context] // login holds nil once the login has ended.
}

func (s loginStream) noteAnswer() {
	if ctx := s.login.Load(); ctx != nil {
		sleep.NoteAnswer(*ctx)
	}
}

func (s loginStream) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	if err == nil {
		s.noteAnswer()
	}
	return n, err
}

// Write counts too, because the first one waits for the TLS handshake.
func (s loginStream) Write(p []byte) (int, error) {
	n, err := s.w.Write(p)
	if err == nil {
		s.noteAnswer()
	}
	return n, err
}

// answerTracer implements pgx.QueryTracer and pgx.PrepareTracer.
type answerTracer struct{}

func (answerTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

func (answerTracer) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, end pgx.TraceQueryEndData) {
	if end.Err == nil {
		sleep.NoteAnswer(ctx)
	}
}

func (answerTracer) TracePrepareStart(ctx context.Context, _ *pgx.Conn, _ pgx.TracePrepareStartData) context.Context {
	return ctx
}

func (answerTracer) TracePrepareEnd(ctx context.Context, _ *pgx.Conn, end pgx.TracePrepareEndData) {
	if end.Err == nil {
		sleep.NoteAnswer(ctx)
	}
}
