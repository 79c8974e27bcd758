package recovery

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/host/durable"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// A recovered node gets the primary's postgresql.auto.conf, because it may have missed changes. It keeps the
// values that were set for it on purpose. The files do not show which those are, so pgherd remembers the values
// that the primaries have had: a value that another node had as the primary was the cluster's, and any other is
// the node's own. Without that memory, the node keeps all its values.

// fileValues holds the parameters that a node's files set.
type fileValues struct {
	auto  map[string]string // auto has those of postgresql.auto.conf.
	other map[string]string // other has those of postgresql.conf and the files that it includes.
}

func queryFileValues(ctx context.Context, conn *pgx.Conn) (fileValues, error) {
	v := fileValues{map[string]string{}, map[string]string{}}
	var name, value string
	var isAuto bool
	rows, _ := conn.Query(ctx, sql.FileValues) // The rows carry the error.
	_, err := pgx.ForEachRow(rows, []any{&name, &value, &isAuto}, func() error {
		_, temporary := host.OwnRestoreCommand(value)
		switch {
		case temporary, !isCommon(name):
		case isAuto:
			v.auto[name] = value
		default:
			v.other[name] = value
		}
		return nil
	})
	return v, err
}

// isCommon reports whether the nodes should have the same value of a parameter.
func isCommon(name string) bool {
	return namesStandbys(name) || (!report.IdentifiesNode(name) && !report.IsManagedParameter(name))
}

// namesStandbys reports whether a parameter lists other nodes. Only a new node takes it from the primary.
func namesStandbys(name string) bool {
	return name == "synchronous_standby_names" || name == "synchronized_standby_slots"
}

// parameterChanges are changes of a postgresql.auto.conf.
type parameterChanges struct {
	set    map[string]string
	remove []string
}

func (c parameterChanges) names() []string {
	return slices.Sorted(slices.Values(append(slices.Collect(maps.Keys(c.set)), c.remove...)))
}

// inverse returns the changes that undo c in a file that had the values before.
func (c parameterChanges) inverse(before map[string]string) parameterChanges {
	undo := parameterChanges{set: map[string]string{}}
	for _, name := range c.names() {
		if value, had := before[name]; had {
			undo.set[name] = value
		} else {
			undo.remove = append(undo.remove, name)
		}
	}
	return undo
}

// adoptedParameters returns the changes that give a node the primary's parameters. wasCommon reports whether a
// value has been the cluster's.
func adoptedParameters(own, primary fileValues, isNew bool, wasCommon func(name, value string) bool) parameterChanges {
	c := parameterChanges{set: map[string]string{}}
	for name, value := range primary.auto {
		altered, isAltered := own.auto[name]
		edited, isEdited := own.other[name]
		switch {
		case namesStandbys(name) && !isNew:
		case isAltered && (altered == value || !wasCommon(name, altered)):
		case !isAltered && isEdited && edited != primary.other[name]:
		default:
			c.set[name] = value
		}
	}
	for name, value := range own.auto {
		if _, stays := primary.auto[name]; !stays && !namesStandbys(name) && wasCommon(name, value) {
			c.remove = append(c.remove, name)
		}
	}
	return c
}

// adoptParameters gives the stopped node the primary's parameters.
func (r *jobRunner) adoptParameters(ctx context.Context) error {
	primary, err := r.engine.readPrimaryValues(ctx, r.primary)
	if err != nil {
		r.warn("the node keeps its own parameters, because those of the primary could not be read: " + err.Error())
		return nil
	}
	h := r.instance.Host()
	own := fileValues{host.ReadSettings(h, filepath.Join(r.node.DataDirectory, autoConfFile)), host.ReadSettings(h, r.configPath())}
	past := r.engine.pastValues.load()
	changes := adoptedParameters(own, primary, r.procedure == Rebuild && len(own.auto) == 0, func(name, value string) bool {
		return slices.ContainsFunc(past[name], func(p pastValue) bool { return p.Value == value && p.Primary != r.node.Address() })
	})
	if len(changes.names()) == 0 {
		return nil
	}
	r.job.reportMessage("the node gets the primary's value of " + strings.Join(changes.names(), ", "))
	r.ownParameters = changes.inverse(own.auto)
	return r.instance.Configure(changes.set, changes.remove...)
}

// startWithOwnParameters starts a server again that has exited with the primary's parameters, which its host may be
// too small for. It returns failed if that does not help.
func (r *jobRunner) startWithOwnParameters(ctx context.Context, failed error) error {
	own := r.ownParameters
	if running, err := r.instance.Running(); err != nil || running || len(own.names()) == 0 {
		return failed
	}
	r.ownParameters = parameterChanges{}
	if r.instance.Configure(own.set, own.remove...) != nil || r.raiseSettings(ctx) != nil || r.instance.Start(ctx) != nil {
		return failed
	}
	r.warn("the node keeps its own " + strings.Join(own.names(), ", ") + ", because it did not start with the primary's: " + host.ServerError(failed))
	return nil
}

// configPath returns the path of the node's postgresql.conf.
func (p *jobPlan) configPath() string {
	return cmp.Or(p.profile.Config, filepath.Join(p.node.DataDirectory, "postgresql.conf"))
}

// RememberParameters notes the primary's current values as the cluster's. Call it before they are changed.
func (e *Engine) RememberParameters(ctx context.Context) {
	s := e.topology.Current()
	if s.Primary == cluster.NoNode || s.ByOthers {
		return
	}
	if _, err := e.readPrimaryValues(ctx, s.Nodes[s.Primary].Node); err != nil {
		e.log.Debug("could not read the primary's parameters", "error", err)
	}
}

// readPrimaryValues reads the primary's files, and remembers their values.
func (e *Engine) readPrimaryValues(ctx context.Context, primary cluster.Node) (v fileValues, err error) {
	ctx, cancel := sleep.WhileAnswered(ctx, forRecovery.ConnectTimeout)
	defer cancel()
	err = e.withConn(ctx, primary, func(conn *pgx.Conn) (err error) {
		v, err = queryFileValues(ctx, conn)
		return err
	})
	if err != nil {
		return v, err
	}
	if err := e.pastValues.add(primary.Address(), v.auto); err != nil {
		e.log.Warn("could not save the primary's parameters", "error", err)
	}
	return v, nil
}

// pastValue is a value that a node had in its postgresql.auto.conf while it was the primary.
type pastValue struct {
	Value   string `json:"value"`
	Primary string `json:"primary"` // Primary is the node's address.
}

// maxPastValues is the number of values that are remembered for each parameter.
const maxPastValues = 32

// pastValueStore keeps the past values of each parameter in a file next to the profiles.
type pastValueStore struct {
	dir string     // dir is "" to keep none.
	mu  sync.Mutex // mu serializes add.
}

func (s *pastValueStore) path() string { return filepath.Join(s.dir, "parameters.json") }

// load returns no values if the file is missing or damaged, so that a node keeps its own.
func (s *pastValueStore) load() map[string][]pastValue {
	var all map[string][]pastValue
	if text, err := os.ReadFile(s.path()); s.dir == "" || err != nil || json.Unmarshal(text, &all) != nil || all == nil {
		return map[string][]pastValue{}
	}
	return all
}

func (s *pastValueStore) add(primary string, values map[string]string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, changed := s.load(), false
	for name, value := range values {
		if p := (pastValue{value, primary}); !slices.Contains(all[name], p) {
			all[name], changed = append(all[name][max(0, len(all[name])+1-maxPastValues):], p), true
		}
	}
	if !changed || s.dir == "" {
		return nil
	}
	text, err := json.MarshalIndent(all, "", "\t")
	if err == nil {
		err = os.MkdirAll(s.dir, 0o700)
	}
	if err != nil {
		return err
	}
	return durable.WriteFile(s.path(), text)
}
