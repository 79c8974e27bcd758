package admin

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/internal/wire"
)

// RunSQL runs one query string in an in-process console session and calls onMessage for each message of
// the response. If forceAdmin is set, the session has administrator privileges regardless of the user.
// Canceling ctx acts like a cancel request.
func (c *Console) RunSQL(ctx context.Context, by Caller, forceAdmin bool, sql string,
	onMessage func(pgproto3.BackendMessage) error) error {
	clientEnd, consoleEnd := net.Pipe()
	cancels := make(chan struct{}, 1)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer clientEnd.Close()
	serving.Go(func() {
		defer consoleEnd.Close()
		s := Session{Conn: consoleEnd, User: by.User, Client: by.Client, ForceAdmin: forceAdmin, Cancels: cancels, singleQuery: true}
		if err := c.Serve(ctx, s); err != nil {
			c.log.Warn("console session failed", "user", by.User, "error", err)
		}
	})
	defer context.AfterFunc(ctx, func() { cancels <- struct{}{} })()
	frontend := pgproto3.NewFrontend(pgproto3.NewChunkReader(clientEnd), clientEnd)
	if err := frontend.Send(&pgproto3.Query{String: sql}); err != nil {
		return err
	}
	for {
		var m pgproto3.BackendMessage
		if err := wire.RecoverDecode(func() (err error) { m, err = frontend.Receive(); return err }); err != nil {
			return err
		}
		if _, ready := m.(*pgproto3.ReadyForQuery); ready {
			return nil
		}
		if err := onMessage(m); err != nil {
			return err
		}
	}
}

// Read returns the rows that a view has in the console's own cluster to other parts of pgherd, without a privilege check.
func (c *Console) Read(ctx context.Context, name string) (columns []string, rows [][]any, err error) {
	return read(ctx, c.log, c.views, name)
}

func read(ctx context.Context, log hclog.Logger, views []view, name string) (columns []string, rows [][]any, err error) {
	i := slices.IndexFunc(views, func(v view) bool { return v.name == name })
	if i < 0 {
		return nil, nil, fmt.Errorf("view %q does not exist", name)
	}
	for _, column := range views[i].columns {
		columns = append(columns, column.Name)
	}
	err = catchPanic(log, func() (err error) {
		rows, err = views[i].rows(ctx)
		return err
	})
	return columns, rows, err
}

// AllClusters reads the views as a session sees them, in which PgBouncer's views have the rows of all clusters.
type AllClusters struct{ *Console }

// Read is like Console.Read.
func (c AllClusters) Read(ctx context.Context, name string) (columns []string, rows [][]any, err error) {
	return read(ctx, c.log, c.shownViews, name)
}
