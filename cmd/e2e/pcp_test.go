package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// pcpVersion returns the value of pcp.version for the installed programs.
func pcpVersion(t *testing.T) config.PCPVersion {
	if out, _ := exec.Command(pgtest.Program(t, "pcp_node_info"), "--version").CombinedOutput(); strings.Contains(string(out), " 4.3") {
		return config.PCP43
	}
	return config.PCP44
}

// TestPCP checks that Pgpool-II's pcp programs can inspect and change the cluster.
func TestPCP(t *testing.T) {
	t.Parallel()
	r := &rig{T: t, cluster: pgtest.Cluster(t, 2), log: &logTail{}}
	dir, port := t.TempDir(), strconv.Itoa(pgtest.FreePort(t))
	// The hash is from "pg_md5 secret".
	r.write(filepath.Join(dir, "pcp.conf"), "ann:5ebe2294ecd0e0f08eab7690d2a6ee69\n")
	r.serve(r.writeConfig(fmt.Sprintf("pcp: {version: %q, listen: [%q, %q], users_file: %q}\n", pcpVersion(t), "127.0.0.1:"+port, dir+":9898", filepath.Join(dir, "pcp.conf"))))
	r.awaitPrimary(cluster.NoNode)
	r.awaitStreaming()
	r.write(filepath.Join(dir, "pcppass"), "*:*:ann:secret\n")
	run := func(program string, args ...string) string {
		t.Helper()
		cmd := exec.Command(pgtest.Program(t, program), append([]string{"-h", "127.0.0.1", "-p", port, "-U", "ann", "-w"}, args...)...)
		cmd.Env = append(os.Environ(), "PCPPASSFILE="+filepath.Join(dir, "pcppass"))
		out, err := cmd.CombinedOutput()
		return fmt.Sprintf("%s%v", out, err)
	}
	for _, c := range []struct {
		program string
		args    []string
		want    string
	}{
		{"pcp_node_count", nil, `^3\n<nil>`},
		{"pcp_node_count", []string{"-h", dir, "-p", "9898"}, `^3\n<nil>`},
		{"pcp_node_info", []string{"-n", "0"}, `^127.0.0.1 \d+ 2 0.2\d+ up up primary primary 0 none none \d{4}-`},
		{"pcp_node_info", []string{"-n", "9"}, `invalid node ID`},
		{"pcp_health_check_stats", []string{"-n", "1"}, `^1 127.0.0.1 \d+ up standby `},
		{"pcp_pool_status", nil, `name : listen_addresses\nvalue: `},
		{"pcp_proc_count", nil, `<nil>`},
		{"pcp_proc_info", []string{"-a"}, `<nil>`},
		{"pcp_detach_node", []string{"-n", "2"}, `Command Successful\n<nil>`},
		{"pcp_attach_node", []string{"-n", "2"}, `Command Successful\n<nil>`},
		{"pcp_watchdog_info", nil, `there is no watchdog`},
		{"pcp_promote_node", []string{"-n", "1"}, `Command Successful\n<nil>`},
	} {
		if got := run(c.program, c.args...); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s %v: %s\nwant %s", c.program, c.args, got, c.want)
		}
	}
	if p := r.awaitPrimary(0); p != cluster.NodeID(1) {
		t.Errorf("node %d is the primary", p)
	}
}
