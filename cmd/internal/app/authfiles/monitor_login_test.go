package authfiles

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

type failingLookup struct{ err error }

func (l failingLookup) Secret(context.Context, users.Scope, string) (users.LookupResult, error) {
	return users.LookupResult{}, l.err
}

func TestMonitorFallback(t *testing.T) {
	for name, c := range map[string]struct {
		user, password string
		scope          users.Scope
		nodes          []cluster.Node
		err            error
		answers        bool
	}{
		"outage":              {user: "pgherd", password: "s3", err: context.DeadlineExceeded, answers: true},
		"another user":        {user: "app", password: "s3", err: context.DeadlineExceeded},
		"no password":         {user: "pgherd", err: context.DeadlineExceeded},
		"a database's lookup": {user: "pgherd", password: "s3", scope: users.Scope{Database: "shop"}, err: context.DeadlineExceeded},
		"a slow node":         {user: "pgherd", password: "s3", nodes: []cluster.Node{{Host: "db"}}, err: context.DeadlineExceeded},
		"a wrong query":       {user: "pgherd", password: "s3", err: errors.New("syntax error")},
		"no such role":        {user: "pgherd", password: "s3"},
	} {
		m := &monitorFallback{Lookup: failingLookup{c.err}, monitor: cluster.Credentials{User: "pgherd", Password: c.password},
			topology: cluster.NewTopology(c.nodes, time.Now()), iterations: 1}
		found, err := m.Secret(t.Context(), c.scope, c.user)
		secret, known := users.SecretOf(config.NewSecret(found.Secret)), m.addPassword(passwordsDir("").passwordsOf)
		if c.answers {
			if err != nil || secret.Kind() != users.SCRAM || !secret.Check(c.user, c.password) || len(known(c.user)) != 1 || known("app") != nil {
				t.Errorf("%s: the answer is %+v, %v", name, found, err)
			}
		} else if !errors.Is(err, c.err) || secret != nil || known(c.user) != nil {
			t.Errorf("%s: the answer is %+v, %v", name, found, err)
		}
	}
}
