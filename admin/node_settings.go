package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Parameters is the console's interface to PostgreSQL's parameters on the nodes.
type Parameters interface {
	Settings(ctx context.Context) []report.NodeSettings
	RecentSettings(ctx context.Context) []report.NodeSettings // RecentSettings may return a result of some seconds ago.
	// AlterSystem runs the statement on every node as the database role user, and reloads the nodes.
	AlterSystem(ctx context.Context, user, statement string, progress func(string)) error
}

// alterSystem returns the command that changes a parameter on all nodes. verb is SET or RESET.
func alterSystem(d Deps, verb string) command {
	c := command{words: []string{"ALTER", "SYSTEM", verb}, tag: "ALTER SYSTEM", usage: "parameter = value",
		help: "set a PostgreSQL parameter on every node and reload them, with your own database privileges"}
	if verb == "RESET" {
		c.usage, c.help = "parameter", "remove a PostgreSQL parameter from postgresql.auto.conf on every node and reload them"
	}
	c.parse = func(a *args) (runFunc, error) {
		name, quoted, err := a.parameterName()
		if err != nil {
			return nil, err
		}
		statement := "ALTER SYSTEM " + verb + " " + quoted
		a.logText = "ALTER SYSTEM " + verb + " " + name
		if verb == "SET" {
			value, err := a.parameterValue()
			if err != nil {
				return nil, err
			}
			statement += " = " + value
			a.value = maskedValue
			if !(report.Parameter{Name: name}).MayHoldSecret() {
				a.logText, a.value = a.logText+" = "+value, value
			}
		}
		return func(ctx context.Context, progress func(string)) ([][]any, error) {
			if err := checkAlterable(name); err != nil {
				return nil, err
			}
			if err := d.Parameters.AlterSystem(ctx, callerOf(ctx).User, statement, progress); err != nil {
				return nil, err
			}
			describeEffect(name, d.Parameters.Settings(ctx), progress)
			return nil, nil
		}, a.end()
	}
	return c
}

// parameterName consumes a name that may have dots. It returns the name in lower case, and as quoted SQL.
func (a *args) parameterName() (name, quoted string, err error) {
	for {
		part, ok := a.name()
		if !ok {
			a.expected = append(a.expected, "the name of a parameter")
			return "", "", a.fail()
		}
		text := strings.ToLower(part.identifier())
		name, quoted = name+text, quoted+`"`+strings.ReplaceAll(text, `"`, `""`)+`"`
		if !a.trySymbol(".") {
			return name, quoted, nil
		}
		name, quoted = name+".", quoted+"."
	}
}

// parameterValue consumes "= value" and returns the value as written, because quotes decide whether it is one
// item or a list.
func (a *args) parameterValue() (string, error) {
	if !a.try("TO") && !a.trySymbol("=") {
		return "", a.fail()
	}
	tokens := a.rest()
	if len(tokens) == 0 {
		a.expected = append(a.expected, "a value")
		return "", a.fail()
	}
	first, last := tokens[0], tokens[len(tokens)-1]
	return first.rest[:len(first.rest)-len(last.rest)+len(last.text)], nil
}

// checkAlterable refuses the parameters that must not have the same value on all nodes.
func checkAlterable(name string) error {
	const onNode = "connect to a node directly to change it there"
	refusal := wire.NewError(sqlstate.CannotChangeParameter, "cannot change %s on all nodes, because pgherd manages it", name)
	switch {
	case name == "all":
		return wire.NewError(sqlstate.CannotChangeParameter, "cannot reset all parameters, because the standbys need some of them to replicate").
			WithHint("reset each parameter by name")
	case name == "synchronous_standby_names":
		return refusal.WithHint("set failover.synchronous instead, or " + onNode)
	case report.IsManagedParameter(name):
		return refusal.WithHint("its value depends on the node's role; " + onNode)
	case report.IdentifiesNode(name):
		return wire.NewError(sqlstate.CannotChangeParameter, "cannot change %s on all nodes, because each node has its own value", name).WithHint(onNode)
	}
	return nil
}

// describeEffect tells the user if a changed parameter is not in effect on every node yet.
func describeEffect(name string, nodes []report.NodeSettings, progress func(string)) {
	var pending, overridden []cluster.NodeID
	for _, n := range nodes {
		i := slices.IndexFunc(n.Parameters, func(p report.Parameter) bool { return strings.EqualFold(p.Name, name) })
		switch {
		case n.FileError != "":
			progress(fmt.Sprintf("warning: node %d ignores the change, because its configuration has an error: %s", n.Node, n.FileError))
		case i < 0:
		case n.Parameters[i].PendingRestart:
			pending = append(pending, n.Node)
		case n.Parameters[i].Source == report.SourceCommandLine:
			overridden = append(overridden, n.Node)
		}
	}
	if len(overridden) > 0 {
		progress(fmt.Sprintf("warning: the server's command line overrides %s on %s", name, cluster.Labels(overridden)))
	}
	if len(pending) > 0 {
		progress(fmt.Sprintf("%s takes effect after a restart of %s; run RESTART CLUSTER", name, cluster.Labels(pending)))
	} else if slices.ContainsFunc(report.DifferingParameters(nodes), func(other string) bool { return strings.EqualFold(other, name) }) {
		progress(fmt.Sprintf("warning: %s differs among the nodes; see pool_node_settings", name))
	}
}

// maxValuesShown is the number of differing parameters whose values CHECK prints.
const maxValuesShown = 3

// checkParameters reports the parameters that differ or await a restart. They do not affect the verdict,
// because hosts of different sizes need different values. If examine is not set, the result may be some seconds old.
func (c *checker) checkParameters(ctx context.Context, examine bool) {
	if c.Parameters == nil {
		return
	}
	read := c.Parameters.RecentSettings
	if examine {
		read = c.Parameters.Settings
	}
	nodes := read(ctx)
	c.checkMaxConnections(nodes)
	warn := func(subject, problem, hint string) {
		if c.managedByOthers() {
			hint = "use the tool that manages the cluster; pool_node_settings has the values"
		}
		c.advise(subject, problem, hint)
	}
	if names := report.DifferingParameters(nodes); len(names) > 0 {
		for i := range min(len(names), maxValuesShown) {
			names[i] += describeValues(names[i], nodes)
		}
		warn("parameters", "a failover would change parameters that differ among the nodes: "+strings.Join(names, ", "),
			"ALTER SYSTEM in the console sets a parameter on every node; pool_node_settings has the values")
	}
	var names []string
	var pending, unread []cluster.NodeID
	for _, n := range nodes {
		if own := n.PendingNames(); len(own) > 0 {
			names, pending = append(names, own...), append(pending, n.Node)
		}
		if n.Err != nil && c.snap.At(n.Node).Status.InService() {
			unread = append(unread, n.Node)
		}
	}
	slices.Sort(names)
	if len(names) > 0 {
		warn("pending restart", fmt.Sprintf("parameters await a restart of %s: %s", cluster.Labels(pending), strings.Join(slices.Compact(names), ", ")),
			"RESTART CLUSTER applies them, and EXPLAIN RESTART CLUSTER shows its steps")
	}
	if len(unread) > 0 && examine {
		c.addFinding(finding{subject: "parameters", result: "warning", problem: "the parameters of " + cluster.Labels(unread) + " could not be read",
			hint: "check that monitor.user can open a new connection there"})
	}
}

// checkMaxConnections compares what the pools may open with the lowest limit among the nodes.
func (c *checker) checkMaxConnections(nodes []report.NodeSettings) {
	var inUse []config.PoolName
	for _, p := range c.Traffic.Pools() {
		inUse = append(inUse, config.PoolName{Database: p.Database, User: p.User})
	}
	needed := c.Config().MostServerConnections(inUse)
	lowest := needed
	for _, n := range nodes {
		number := func(name string) int {
			p, _ := n.Find(name)
			value, _ := strconv.Atoi(p.Value)
			return value
		}
		if limit := number("max_connections"); limit > 0 {
			lowest = min(lowest, limit-number("superuser_reserved_connections")-number("reserved_connections"))
		}
	}
	if lowest < needed {
		c.addProblem("max_connections", report.ConnectionShortage(cluster.NoNode, needed, lowest))
	}
}

// describeValues returns the nodes' values of a parameter in parentheses, or "" if they may hold a secret.
func describeValues(name string, nodes []report.NodeSettings) string {
	var values []string
	for _, n := range nodes {
		if p, found := n.Find(name); found && p.MayHoldSecret() {
			return ""
		} else if found {
			values = append(values, fmt.Sprintf("'%s' on node %d", p.Value, n.Node))
		}
	}
	return " (" + strings.Join(values, ", ") + ")"
}
