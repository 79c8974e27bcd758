package server

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pgherd/pgherd/internal/wire"
)

// Console serves the clients of the admin console's virtual database.
type Console interface {
	// Serve serves a client that has logged in, until the client disconnects or ctx ends. The caller
	// closes the connection afterwards.
	Serve(ctx context.Context, c ConsoleClient) error
	// Describe returns the RowDescription or NoData frame for the result of Answer. All columns have
	// type text. Describe does not block. Its error, like that of Answer, is a *wire.Error.
	Describe(user, sql string) ([]byte, error)
	// Answer executes, as user, one of the statements that Pgpool-II answers in any session. It returns
	// the frames for notices, rows and CommandComplete.
	Answer(ctx context.Context, user, sql string) ([]byte, error)
	// CheckUserName returns the FATAL error for a name that is really a command, or nil. It does not block.
	CheckUserName(user string) *wire.Error
}

// ConsoleClient is a client of the console.
type ConsoleClient struct {
	Conn     net.Conn
	User     string
	Database string
	Params   map[string]string // Params holds the parameters that the client received in ParameterStatus.
	Address  string
	Options  map[string]string // Options holds the settings of the startup packet, by their names in lower case.
	Canceled <-chan struct{}   // Canceled receives a value when a cancel request arrives.
}

// consoleParameters are the server parameters that drivers expect from any server.
var consoleParameters = map[string]string{
	"server_version": "15.0 (pgherd)", "server_encoding": "UTF8", "client_encoding": "UTF8",
	"DateStyle": "ISO, MDY", "IntervalStyle": "postgres", "TimeZone": "UTC", "integer_datetimes": "on", "standard_conforming_strings": "on",
}

// isConsoleAdmin reports whether the login names an administrator and the console. Such a login is
// exempt from max_clients. The user has not necessarily authenticated yet.
func (l *login) isConsoleAdmin() bool {
	return l.console && slices.Contains(l.config().Console.AdminUsers, l.User)
}

// detachToConsole moves a logged-in client from the event loop to a goroutine that runs the console.
func (s *session) detachToConsole(cancels <-chan struct{}) {
	w, address, options := s.worker, s.peer(), map[string]string{}
	for _, o := range s.Settings.Initial().List() {
		options[o.Name] = o.Value
	}
	conn, err := s.conn.Detach()
	if err != nil {
		w.log.Error("could not start console session", "error", err)
		s.close()
		return
	}
	loop := s.worker.loop
	isAdmin := slices.Contains(w.config().Console.AdminUsers, s.User)
	if isAdmin {
		w.consoles.adminConsoles.Add(1)
	}
	ctx, stop := context.WithCancel(w.consoles.consoleCtx)
	w.stopConsole[s] = stop
	w.consoles.running.Go(func() {
		defer stop()
		defer loop.Post(s.closeDetached)
		if isAdmin {
			defer w.consoles.onAdminDisconnect()
		}
		defer conn.Close()
		client := ConsoleClient{conn, s.User, s.Database, consoleParameters, address, options, cancels}
		if err := w.consoles.console.Serve(ctx, client); err != nil {
			w.log.Warn("console session failed", "user", s.User, "error", err)
		}
	})
}

// closeDetached replaces close for a session whose connection was passed to the console.
func (s *session) closeDetached() {
	s.phase = phaseClosed
	delete(s.worker.stopConsole, s)
	s.logDisconnected()
	s.unregister()
}

// consoleClients holds the console and its clients, which run on their own goroutines instead of an
// event loop.
type consoleClients struct {
	console       Console
	running       sync.WaitGroup
	consoleCtx    context.Context
	stopConsoles  context.CancelFunc
	adminConsoles atomic.Int64 // adminConsoles counts the console sessions of administrators.
	onAdminExit   func()       // onAdminExit is called when the last of them ends.
}

func (c *consoleClients) onAdminDisconnect() {
	if c.adminConsoles.Add(-1) == 0 {
		c.onAdminExit()
	}
}
