package server

import (
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
)

// greeting holds the server parameters that a client receives at login. Consecutive clients usually get
// the same ones, so each worker caches the last greeting.
type greeting struct {
	welcome, checked pool.Settings
	application      string

	frames    []byte // frames holds the encoded ParameterStatus messages.
	reported  pool.Settings
	isolation string // isolation is the nodes' default isolation level.
}

func (g *greeting) Frames() []byte          { return g.frames }
func (g *greeting) Reported() pool.Settings { return g.reported }
func (g *greeting) Isolation() string       { return g.isolation }

// Next returns the greeting for a client, which is g if that fits. g may be nil. welcome holds the
// parameters that the pools have cached for the database and user, and checked those that a server has
// reported under the client's settings.
func (g *greeting) Next(welcome, checked pool.Settings, application string) *greeting {
	if g != nil && g.welcome == welcome && g.checked == checked && g.application == application {
		return g
	}
	params := checked.Over(welcome).With("application_name", application)
	isolation, _ := params.Lookup(pool.DefaultIsolation)
	reported := params.Reported()
	return &greeting{welcome, checked, application, parameterFrames(reported), reported, isolation}
}

// parameterFrames returns a ParameterStatus message for each parameter.
func parameterFrames(params pool.Settings) (b []byte) {
	for _, e := range params.List() {
		b = wire.AppendParameterStatus(b, e.Name, e.Value)
	}
	return b
}
