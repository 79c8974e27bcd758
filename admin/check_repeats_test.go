package admin

import (
	"slices"
	"testing"

	"github.com/pgherd/pgherd/internal/report"
)

func TestCauseOncePerSubject(t *testing.T) {
	const down, key = "ssh db0: no answer: port 22", "ssh db0: the host key is not known: verify it"
	c := &checker{}
	c.addProblem("node 0",
		report.Finding{Problem: "disk space: not checked: node 0: " + down, Unchecked: true, Minor: true})
	for _, f := range [][2]string{
		{"node 0", "PROMOTE and RECOVER will fail: node 0: node 0: " + down},
		{"node 0", "member a could not stop the node: node 0: " + down},
		{"node 0", "member b could not stop the node: " + down},
		{"node 0", "member c could not stop the node: " + key},
		{"node 1", "member b could not stop the node: " + down},
		{"node 1", "member c cannot log in: dial tcp db1:5432: connect: no route to host"},
	} {
		c.add(f[0], "warning", f[1], "")
	}
	var got []string
	for _, f := range nameMembers(groupByCause(mergeRepeats(c.findings))) {
		got = append(got, f.subject+"|"+f.problem)
	}
	want := []string{
		"node 0|PROMOTE and RECOVER will fail: " + down + " (seen by members a and b)",
		"node 0|member c could not stop the node: " + key,
		"node 1|member b could not stop the node: " + down,
		"node 1|db1:5432 cannot be reached (no route to host), so pgherd cannot open new connections (seen by member c)",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
