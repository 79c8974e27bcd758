package cluster

import (
	"context"
	"fmt"

	"github.com/pgherd/pgherd/internal/sqlstate"
)

// PasswordSource supplies a password that changes while pgherd runs. Package password implements it and
// describes the methods. None of them may be called on an event loop.
type PasswordSource interface {
	Current(host string, port int, user string) (string, error)
	Await(ctx context.Context, host string, port int, user string) (string, error)
	Refused(host string, port int, user string)
}

// PasswordFor returns the current password for n. It never waits for a command, so it returns "" until
// the command has first finished; see AwaitPassword.
func (c Credentials) PasswordFor(n Node) string {
	if c.Source == nil {
		return c.Password
	}
	password, _ := c.Source.Current(n.Host, n.Port, c.User) // LoginFailed reports the error.
	return password
}

// AwaitPassword waits until a command has printed the first password for n, or a replacement for one
// that n has refused. It returns an error if there is no password. The wait must not count toward a
// timeout that decides whether n is alive.
func (c Credentials) AwaitPassword(ctx context.Context, n Node) error {
	if c.Source == nil {
		return nil
	}
	if password, err := c.Source.Await(ctx, n.Host, n.Port, c.User); password == "" {
		return err
	}
	return nil
}

// LoginFailed takes the error of a connection to n. If n has refused the login, it has the password
// renewed. It returns err, together with the reason why the password could not be renewed earlier.
func (c Credentials) LoginFailed(n Node, err error) error {
	if c.Source == nil || !IsLoginRefusal(err) {
		return err
	}
	_, failure := c.Source.Current(n.Host, n.Port, c.User)
	c.Source.Refused(n.Host, n.Port, c.User)
	if failure == nil {
		return err
	}
	return &StalePasswordError{Refusal: err, Cause: failure}
}

// StalePasswordError is a refused login for which no current password was available.
type StalePasswordError struct {
	Refusal error
	Cause   error // Cause is the error of the PasswordSource.
}

func (e *StalePasswordError) Error() string { return fmt.Sprintf("%v; %v", e.Refusal, e.Cause) }

func (e *StalePasswordError) Unwrap() error { return e.Refusal }

// IsLoginRefusal reports whether err is a server's invalid_password, or the
// invalid_authorization_specification with which LDAP and PAM authentication fail.
func IsLoginRefusal(err error) bool {
	code := sqlstate.Of(err)
	return code == sqlstate.InvalidPassword || code == sqlstate.InvalidAuthorization
}
