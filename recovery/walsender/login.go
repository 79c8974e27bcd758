package walsender

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// authenticate authenticates a client and checks that it may stream. It returns the client's startup
// parameters and the messages that accept its login.
func (a Access) authenticate(conn *auth.NetConn) (params map[string]string, accepted []byte, err error) {
	login := a.Auth.Begin(conn, auth.PeerAt(conn.Current().RemoteAddr().String()))
	startup, err := login.ReadStartup()
	if err != nil {
		return nil, nil, err
	}
	if startup.Code == wire.CancelRequest {
		return nil, nil, errClientGone // No command here takes long enough to be canceled.
	}
	if kind, err := startup.Replication(); err != nil || kind == wire.NoReplication {
		return nil, nil, wire.Fatalf(sqlstate.FeatureNotSupported, "this port only streams WAL and has no databases").
			WithHint("Connect to one of pgherd's other ports; standbys and pg_receivewal connect to this one.")
	}
	request := auth.Request{User: startup.Params["user"], Replication: true}
	if request.User == a.Monitor { // A failover depends on this login, so it must not wait for a node.
		request.Password, request.SkipRoleLookup = a.monitorPassword(), true
	}
	if accepted, err = login.Authenticate(request); err != nil {
		return nil, nil, err
	}
	if request.User != a.Monitor && (a.Receivers == nil || !slices.Contains(a.Receivers(), request.User)) {
		return nil, nil, wire.Fatalf(sqlstate.InsufficientPrivilege, "must be superuser or replication role to start walsender").
			WithHint("wal.users lists the users that may receive WAL.")
	}
	return startup.Params, accepted, nil
}

// refuseLogin sends err to the client if it is a protocol error, and logs it unless package auth
// already has.
func (s *Sender) refuseLogin(conn *auth.NetConn, err error) {
	response, forClient := errors.AsType[*wire.Error](err)
	if !forClient {
		return
	}
	if _, logged := errors.AsType[*auth.Refusal](err); !logged {
		s.log.Warn("client refused", "error", response.Message, "code", response.Code, "client", conn.Current().RemoteAddr().String())
	}
	_ = conn.Write(wire.AppendError(nil, response)) // The client may be gone.
}

// appendStartupMessages appends the parameters that receivers look for, and the first ReadyForQuery.
func appendStartupMessages(b []byte, version string, pid uint32) []byte {
	for _, p := range [][2]string{{"server_version", version}, {"server_encoding", "UTF8"}, {"client_encoding", "UTF8"},
		{"DateStyle", "ISO, MDY"}, {"integer_datetimes", "on"}, {"standard_conforming_strings", "on"}} {
		b = wire.AppendParameterStatus(b, p[0], p[1])
	}
	return wire.AppendReady(wire.AppendKeyData(b, pid, make([]byte, 4)), wire.TxIdle)
}

// TryMonitor returns the reason why the monitor user could not log in from an address with its password
// and sslmode=prefer, or nil if it could.
func (a Access) TryMonitor(ctx context.Context, from netip.Addr) error {
	return a.Auth.Predict(ctx, from, auth.Request{User: a.Monitor, Replication: true, Password: a.monitorPassword(), SkipRoleLookup: true})
}

func (a Access) monitorPassword() config.Secret {
	if a.MonitorPassword == nil {
		return config.Secret{}
	}
	return a.MonitorPassword()
}
