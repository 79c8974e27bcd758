package ports

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/cmd/internal/app/authfiles"
	"github.com/pgherd/pgherd/cmd/internal/ports/pcp"
	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/config"
)

// OpenPCP binds the addresses in pcp.listen, which serve Pgpool-II's pcp_* programs.
func OpenPCP(c config.PCP, fleet config.Fleet, console *admin.Console, authenticator *auth.Authenticator, listen ListenFunc, log hclog.Logger) (all Set, err error) {
	if len(c.Listen) == 0 {
		return nil, nil
	}
	if _, err := authfiles.PCPUsers(c); err != nil {
		return nil, err
	}
	virtual, _, _ := strings.Cut(fleet.VirtualIP, "/")
	pcpServer := &pcp.Server{Console: pcpConsole{console}, Auth: authenticator, Users: func() (pcp.Users, error) { return pcp.LoadUsers(c.UsersFile) },
		Version43: c.Version == config.PCP43, Fleet: pcp.Fleet{Name: fleet.Name, VirtualIP: virtual}, Log: log}
	for _, address := range c.Listen {
		p, err := open("pcp", address, listen, log)
		if err != nil {
			all.Close()
			return nil, err
		}
		p.server, p.serve = p.listener, func() {
			p.setUnlinkOnClose(true)
			log.Info("listening for PCP", "address", p.socket.Addr().String())
			pcpServer.Serve(p.listener)
		}
		all = append(all, p)
	}
	return all, nil
}

// pcpConsole adapts the admin console for the PCP server.
type pcpConsole struct{ console *admin.Console }

func (c pcpConsole) RunSQL(ctx context.Context, user, client, text string) (rows [][]string, err error) {
	by := admin.Caller{User: "pcp user " + user, Client: client}
	consoleErr := c.console.RunSQL(ctx, by, true, text, func(m pgproto3.BackendMessage) error {
		switch m := m.(type) {
		case *pgproto3.RowDescription:
			rows = nil
		case *pgproto3.DataRow:
			var row []string
			for _, value := range m.Values {
				row = append(row, string(value))
			}
			rows = append(rows, row)
		case *pgproto3.ErrorResponse:
			err = errors.New(m.Message)
			if m.Hint != "" {
				err = fmt.Errorf("%s (%s)", m.Message, m.Hint)
			}
		}
		return nil
	})
	return rows, errors.Join(err, consoleErr)
}
