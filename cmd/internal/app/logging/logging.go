// Package logging creates pgherd's logger. It keeps clients from filling the log, and keeps a slow
// destination from blocking the caller.
package logging

import (
	"io"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/config"
)

// New returns a logger that writes to out and suppresses repeated warnings about clients.
func New(c config.Log, out io.Writer) hclog.Logger {
	r := &repeatFilter{}
	r.log = hclog.New(&hclog.LoggerOptions{
		Name: "pgherd", Level: hclog.LevelFromString(c.Level.String()), Output: out, JSONFormat: c.Format == config.LogJSON, Exclude: r.exclude,
	})
	if c.Format == config.LogJSON {
		return wordLogger{r.log}
	}
	return r.log
}
