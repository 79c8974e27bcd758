package auth

import (
	"crypto/rand"
	"errors"
	"io"

	"github.com/pgherd/pgherd/internal/auth/hba"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/wire"
)

// This file has the password exchanges of the PostgreSQL protocol.

func (l *Login) prove(method hba.Method, secret *users.Secret) error {
	switch {
	case method == hba.Password, method == hba.Passthrough:
		return l.attempt.checkCleartext(secret)
	case method == hba.MD5 && secret.Kind() != users.SCRAM:
		return l.proveMD5(secret)
	}
	return l.proveSCRAM(secret)
}

func (l *Login) cleartext() (string, error) {
	if l.attempt.peer.transport() == hba.Plain && !l.attempt.policy.AllowPlainPassword {
		return "", errCleartext("Connect with sslmode=require, or enable auth.allow_plain_password.")
	}
	return l.askPassword(wire.AuthCleartext, nil)
}

func (l *Login) proveMD5(secret *users.Secret) error {
	salt := make([]byte, 4)
	_, _ = rand.Read(salt) // rand.Read never fails.
	answer, err := l.askPassword(wire.AuthMD5, salt)
	if err == nil && !wire.EqualSecrets(answer, secret.MD5Answer(l.attempt.User, salt)) {
		return errWrongPassword(l.attempt.User, "wrong password")
	}
	return err
}

// askPassword sends an authentication request and reads the PasswordMessage that answers it.
func (l *Login) askPassword(code uint32, data []byte) (string, error) {
	if err := l.Write(wire.AppendAuth(nil, code, data)); err != nil {
		return "", err
	}
	body, err := l.readAnswer()
	if err != nil {
		return "", err
	}
	text, rest, ok := wire.CString(body)
	if !ok || len(rest) > 0 {
		return "", wire.Violation("malformed PasswordMessage")
	}
	return string(text), nil
}

// readAnswer returns the body of the client's next authentication message.
func (l *Login) readAnswer() ([]byte, error) {
	var head [wire.HeaderLen]byte
	if err := l.ReadFull(head[:]); err != nil {
		return nil, err
	}
	typ, size := wire.Peek(head[:])
	if typ == wire.Terminate { // A load balancer's health check disconnects when it is asked for a password.
		return nil, io.EOF
	}
	if typ != wire.Password || size < 0 || size > wire.MaxPassword {
		return nil, wire.Violation("unexpected message type %q of %d bytes during authentication", typ, size)
	}
	body := make([]byte, size-wire.HeaderLen)
	return body, l.ReadFull(body)
}

func (l *Login) proveSCRAM(secret *users.Secret) error {
	verifier, err := l.verifier(secret)
	if err != nil {
		return err
	}
	exchange := wire.NewServerExchange(verifier)
	if l.attempt.peer.TLS != nil {
		exchange.Bind(l.channelBinding)
	}
	if err := l.beginSCRAM(exchange); err != nil {
		return err
	}
	if l.attempt.WhileWaiting != nil {
		l.attempt.WhileWaiting()
	}
	body, err := l.readAnswer()
	if err != nil {
		return err
	}
	reply, key, err := exchange.Final(body)
	switch {
	case errors.Is(err, wire.ErrScram) && secret.Kind() == users.MD5:
		return errWrongPassword(l.attempt.User, "the user's secret is an md5 hash, which SCRAM cannot use: "+
			"set the password again with password_encryption = 'scram-sha-256', or set auth.type to md5")
	case errors.Is(err, wire.ErrScram):
		return errWrongPassword(l.attempt.User, "wrong password")
	case err != nil:
		return err
	}
	secret.RememberKey(key)
	l.unsent = wire.AppendAuth(nil, wire.AuthSASLFinal, reply)
	return nil
}

// beginSCRAM offers the mechanisms and answers client-first-message.
func (l *Login) beginSCRAM(exchange *wire.ServerExchange) error {
	if err := l.Write(wire.AppendAuth(nil, wire.AuthSASL, exchange.Mechanisms())); err != nil {
		return err
	}
	body, err := l.readAnswer()
	if err != nil {
		return err
	}
	mechanism, first, err := wire.ParseSASLInitial(body)
	if err != nil {
		return err
	}
	if err := exchange.Choose(users.SanitizeName(mechanism)); err != nil {
		return err
	}
	reply, err := exchange.First(first)
	if err != nil {
		return err
	}
	return l.Write(wire.AppendAuth(nil, wire.AuthSASLContinue, reply))
}

// verifier returns the SCRAM verifier of a secret. An md5 hash gets one that no password satisfies.
func (l *Login) verifier(secret *users.Secret) (v *wire.Verifier, err error) {
	directory := l.attempt.users
	if secret.Kind() == users.MD5 {
		return directory.MockSecret(l.attempt.User).Verifier(), nil
	}
	if secret.Verifier() == nil {
		l.Await(func() { err = directory.DeriveVerifier(l.attempt.User, secret) })
	}
	if err != nil {
		return nil, errWrongPassword(l.attempt.User, err.Error())
	}
	return secret.Verifier(), nil
}
