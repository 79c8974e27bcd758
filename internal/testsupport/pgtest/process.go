package pgtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Kill sends SIGKILL to a node's postmaster and waits until its children have exited too.
func (c *TestCluster) Kill(id cluster.NodeID) {
	c.t.Helper()
	dir := c.nodes[id].DataDirectory
	segment := sharedMemory(dir)
	pid := c.Postmaster(id)
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		c.t.Fatalf("node %d: kill %d: %v", id, pid, err)
	}
	deadline := time.Now().Add(5 * time.Second)
	allExited := func() bool {
		left := processesIn(dir)
		for _, p := range left {
			if time.Now().After(deadline) { // The backend is waiting for a client and has not noticed.
				_ = syscall.Kill(p, syscall.SIGKILL)
			}
		}
		return len(left) == 0
	}
	Await(c.t, 10*time.Second, fmt.Sprintf("the children of node %d to exit", id), allExited)
	if segment >= 0 {
		_, _ = unix.SysvShmCtl(segment, unix.IPC_RMID, nil) // The segment may already be gone.
	}
}

// Crash kills all processes of a node and waits until they have exited. Unlike Kill, it works whether
// or not the node is running, and never fails the test.
func (c *TestCluster) Crash(id cluster.NodeID) { killAll(c.nodes[id].DataDirectory, processesIn) }

// killAll kills the processes that list finds in a data directory, until there are none.
func killAll(dir string, list func(dir string) []int) {
	segment := sharedMemory(dir)
	for range 1000 { // Repeat, because a process may fork before it is killed.
		pids := list(dir)
		if !signalAll(pids, syscall.SIGKILL) {
			break
		}
		awaitExit(pids)
	}
	if segment >= 0 {
		_, _ = unix.SysvShmCtl(segment, unix.IPC_RMID, nil) // The segment may already be gone.
	}
}

// awaitExit waits a short time for killed processes to exit. That costs much less than listing all processes again.
func awaitExit(pids []int) {
	hasWorkingDir := func(pid int) bool {
		_, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
		return err == nil
	}
	for range 20 {
		time.Sleep(5 * time.Millisecond)
		if !slices.ContainsFunc(pids, hasWorkingDir) {
			return
		}
	}
}

// Freeze suspends every process of a node to simulate a hung host. The node's sockets stay open. The
// processes continue after Thaw, or when the test ends.
func (c *TestCluster) Freeze(id cluster.NodeID) { signalAll(c.Processes(id), syscall.SIGSTOP) }

// Thaw undoes Freeze.
func (c *TestCluster) Thaw(id cluster.NodeID) { signalAll(c.Processes(id), syscall.SIGCONT) }

// signalAll sends s to the processes, and reports whether there are any.
func signalAll(pids []int, s syscall.Signal) bool {
	for _, pid := range pids {
		_ = syscall.Kill(pid, s) // The backend may have exited in the meantime.
	}
	return len(pids) > 0
}

// Processes returns the PIDs of a node's processes, in no particular order.
func (c *TestCluster) Processes(id cluster.NodeID) []int {
	return processesIn(c.nodes[id].DataDirectory)
}

// Postmaster returns the PID of a running node's postmaster.
func (c *TestCluster) Postmaster(id cluster.NodeID) int {
	c.t.Helper()
	lines := pidFile(c.nodes[id].DataDirectory)
	pid, err := strconv.Atoi(strings.TrimSpace(lines[0]))
	if err != nil {
		c.t.Fatalf("node %d is not running: postmaster.pid has no PID", id)
	}
	return pid
}

func pidFile(dir string) []string {
	data, err := os.ReadFile(filepath.Join(dir, "postmaster.pid"))
	if err != nil {
		return []string{""}
	}
	return strings.Split(string(data), "\n")
}

// sharedMemory returns the ID of the System V segment that a killed server leaves behind, or -1 if it
// is unknown. The seventh line of postmaster.pid is "key id".
func sharedMemory(dir string) int {
	lines := pidFile(dir)
	if len(lines) < 7 {
		return -1
	}
	parts := strings.Fields(lines[6])
	if len(parts) != 2 {
		return -1
	}
	id, err := strconv.Atoi(parts[1])
	if err != nil {
		return -1
	}
	return id
}

// processesIn lists the live processes whose working directory is dir or below it. Every process of a
// server runs in its data directory.
func processesIn(dir string) []int {
	// The pattern is valid. With /cwd in it, Glob would list the directory of every process, which is slow.
	processes, _ := filepath.Glob("/proc/[0-9]*")
	var pids []int
	for _, process := range processes {
		cwd, err := os.Readlink(process + "/cwd")
		if err != nil || (cwd != dir && !strings.HasPrefix(cwd, dir+"/")) {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(process)); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// serverGroupsIn lists PostgreSQL's processes in dir, each also as a process group (a negative number). The groups
// hold the commands that PostgreSQL has started, such as archive_command.
func (c *TestCluster) serverGroupsIn(dir string) (targets []int) {
	pids, err := c.system.localHost.ServerProcesses(dir)
	if err != nil {
		c.t.Errorf("could not list the server processes in %s: %v", dir, err)
	}
	for _, pid := range pids {
		targets = append(targets, pid, -pid)
	}
	return targets
}

// assertNoneLeft kills the processes that are still running in dir, and reports each as a test failure.
func assertNoneLeft(t testing.TB, dir string) {
	if eventually(5*time.Second, func() bool { return len(processesIn(dir)) == 0 }) {
		return
	}
	for _, pid := range processesIn(dir) {
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // The command line is only used in the message.
		t.Errorf("process %d outlived its cluster: %s", pid, strings.ReplaceAll(string(command), "\x00", " "))
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}
