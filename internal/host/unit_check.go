package host

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// UnitProblem describes a server that does not run in its systemd unit, or would not after its next start.
type UnitProblem struct {
	Problem, Hint string // Problem is "" if all is well, or if the server has no unit.
	Outside       bool   // Outside is set if the server runs outside its unit now.
}

// CheckUnit checks that the running server is in its unit, and that pgherd may stop and start that unit.
func (i *Instance) CheckUnit(ctx context.Context) (UnitProblem, error) {
	if exists, err := i.host.Exists(systemdRunDir); err != nil || !exists {
		return UnitProblem{}, err
	}
	run, err := i.inspectRun(ctx)
	if err != nil || run == nil {
		return UnitProblem{}, err
	}
	u := run.unit
	if u.name == "" || (run.supervised && !u.hasServer) {
		return UnitProblem{}, run.unitErr
	}
	allowed, err := i.mayControl(ctx, u)
	switch {
	case !u.hasServer:
		return UnitProblem{Outside: true, Hint: i.returnHint(u, allowed), Problem: "the server runs outside its systemd unit " + u.name +
			", so systemctl and package updates do not stop it, and a shutdown of its host may lose commits"}, nil
	case err == nil && !allowed:
		return UnitProblem{Hint: u.permissionHint(), Problem: "pgherd may not stop and start the systemd unit " + u.name +
			", so a switchover, a restart or a recovery would leave the server outside it"}, nil
	case err == nil && i.refusesScheduledLogin(ctx):
		return UnitProblem{Hint: u.permissionHint(), Problem: "the host refuses pgherd's SSH login before a scheduled shutdown, " +
			"so the primary would be replaced by a failover instead of a switchover"}, nil
	}
	return UnitProblem{}, err
}

// refusesScheduledLogin reports whether pgherd runs on the node's host too, and PAM lacks the exemption that
// prepare.sh adds.
func (i *Instance) refusesScheduledLogin(ctx context.Context) bool {
	if _, remote := i.host.(*Remote); !remote {
		return false
	}
	const script = `[ -d /run/pgherd ] && grep -qs '^account.*pam_nologin' /etc/pam.d/sshd && ! grep -q "^account.*pam_succeed_if.*$USER" /etc/pam.d/sshd`
	_, err := i.host.Run(ctx, Command{Path: "sh", Args: []string{"-c", script}})
	return err == nil
}

var accessDenied = regexp.MustCompile(`(?i)access denied|authentication|permission denied|^sudo:|^pgherd-systemctl:`)

// mayControl tests the permission for a unit without using it. systemd first authorizes a job, and then rejects
// the mode "isolate" for every stop, and for the start of a unit without AllowIsolate.
func (i *Instance) mayControl(ctx context.Context, u unit) (bool, error) {
	verbs := []string{"stop"}
	if u.properties["AllowIsolate"] == "no" {
		verbs = append(verbs, "start")
	}
	for _, verb := range verbs {
		_, err := i.host.Run(ctx, u.command(verb, "--job-mode=isolate"))
		switch exit, failed := errors.AsType[*ExitError](err); {
		case failed && accessDenied.MatchString(exit.Stderr):
			return false, nil
		case !failed || !strings.Contains(strings.ToLower(exit.Stderr), "isolate"):
			return false, err
		}
	}
	return true, nil
}

func (u unit) permissionHint() string {
	command := "pgherd host"
	if !packagedUnit.MatchString(u.name) {
		command += " --unit " + u.name
	}
	return `On the node's host, run as root the script that "` + command + `" prints.`
}

// returnHint says how a server gets back into its unit.
func (i *Instance) returnHint(u unit, allowed bool) string {
	switch {
	case i.wasStartedByHand():
		return "The server has environment variables of its own; give the unit those that it needs. Then run PAUSE FAILOVER, " +
			"stop the server with pg_ctl, and run systemctl start " + u.name + " and RESUME FAILOVER. If the unit is not meant to be used, mask it."
	case allowed:
		return fmt.Sprintf("Run RESTART NODE %d. If that does not help, see journalctl -u %s on the node's host.", i.node.ID, u.name)
	}
	return fmt.Sprintf("%s Then run RESTART NODE %d.", u.permissionHint(), i.node.ID)
}
