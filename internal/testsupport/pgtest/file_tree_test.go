package pgtest

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// TestRestore checks that nothing of what a test has done to a data directory reaches the next test.
func TestRestore(t *testing.T) {
	dir := t.TempDir()
	shell := func(script string) string {
		t.Helper()
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return string(out)
	}
	shell(`mkdir -p template/base template/wal; cd template
		for name in base/same base/written base/closed base/linked base/removed wal/file; do
			printf 'old\0\0' >$name; touch -d yesterday $name
		done`)
	template, err := readTree(filepath.Join(dir, "template"))
	if err != nil {
		t.Fatal(err)
	}
	restore := func() {
		t.Helper()
		if err := template.restore(filepath.Join(dir, "used")); err != nil {
			t.Fatal(err)
		}
		const list = ` -printf '%P %M %n\n' | sort`
		if got, want := shell("find used"+list), shell("find template"+list); got != want {
			t.Errorf("the copy has\n%swant\n%s", got, want)
		}
		shell("diff -r template used")
	}
	restore()
	const identity = "stat -c '%i %z' used/base/same"
	before := shell(identity)
	shell(`cd used; printf 'new\0\0' >base/written; chmod 0 base/closed; ln base/linked ../link; rm base/removed
		touch added; mv wal ../wal; ln -s ../wal wal`)
	restore()
	if shell(identity) != before {
		t.Error("an unchanged file was written again")
	}
}
