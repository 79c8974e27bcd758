package pgtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Disk is a real file system on a loop device, which can fail, fill up and lose power. A power cut loses what was
// not flushed, but tears no sector. The kernel frees the loop device when the file system is unmounted.
type Disk struct {
	Dir string // Dir is the mount point.

	t     testing.TB
	image string
}

const diskSize = 1 << 30

// OnEachFileSystem runs a test that needs disks. After a failure, ext4 still answers stat from its cache, and XFS
// does not. Only make disks runs such tests: its mount namespace keeps a test that is killed from leaving a mount.
func OnEachFileSystem(t *testing.T, test func(t *testing.T, fileSystem string)) {
	t.Helper()
	if os.Getenv("PGHERD_TEST_DISKS") == "" {
		t.Skip("this test mounts file systems; run make disks as root")
	}
	if os.Geteuid() != 0 {
		Unavailable(t, "it needs root to mount file systems on loop devices")
	}
	for _, fileSystem := range []string{"ext4", "xfs"} {
		t.Run(fileSystem, func(t *testing.T) { test(t, fileSystem) })
	}
}

// NewDisk mounts an empty file system at the new directory dir until the test ends. It has the owner of dir's parent.
func NewDisk(t testing.TB, fileSystem, dir string) *Disk {
	t.Helper()
	d := &Disk{Dir: dir, t: t, image: filepath.Join(t.TempDir(), "image")}
	d.must(errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(d.image, nil, 0o600), os.Truncate(d.image, diskSize)))
	d.must(runTool(Program(t, "mkfs."+fileSystem), "-q", d.image))
	if err := d.mount(); err != nil {
		Unavailable(t, "it cannot mount %s on a loop device: %v", fileSystem, err)
	}
	t.Cleanup(d.unmount)
	d.must(runTool("chown", "--reference", filepath.Dir(dir), dir))
	d.Flush()
	return d
}

func runTool(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}

func (d *Disk) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatalf("disk %s: %v", d.Dir, err)
	}
}

func (d *Disk) mount() error { return runTool("mount", "-o", "loop", d.image, d.Dir) }

// unmount kills the programs that use the disk, and unmounts it unless that has been done.
func (d *Disk) unmount() {
	Await(d.t, 10*time.Second, d.Dir+" to be unmounted", func() bool {
		signalAll(d.users(), unix.SIGKILL)
		return !errors.Is(unix.Unmount(d.Dir, 0), unix.EBUSY)
	})
}

// users lists the processes that run in the disk or have it among their arguments. It leaves out ssh commands,
// which stand for another host, but not the master whose socket is on the disk.
func (d *Disk) users() []int {
	pids := processesIn(d.Dir)
	processes, _ := filepath.Glob("/proc/[0-9]*") // The pattern is valid.
	for _, process := range processes {
		line, _ := os.ReadFile(process + "/cmdline") // The process may have exited.
		pid, err := strconv.Atoi(filepath.Base(process))
		if err == nil && strings.Contains(string(line), d.Dir+"/") && !strings.HasPrefix(string(line), "ssh\x00") {
			pids = append(pids, pid)
		}
	}
	return pids
}

// open opens the mount point. It ends the test unless the image is mounted there, so that no fault can hit a disk of
// the host.
func (d *Disk) open() *os.File {
	d.t.Helper()
	root, err := os.Open(d.Dir)
	d.must(err)
	var info unix.Stat_t
	d.must(unix.Fstat(int(root.Fd()), &info))
	backing, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/loop/backing_file", unix.Major(info.Dev), unix.Minor(info.Dev)))
	d.must(err)
	d.must(runTool("test", strings.TrimSpace(string(backing)), "-ef", d.image))
	return root
}

// Flush makes everything on the disk durable.
func (d *Disk) Flush() { d.must(runTool("sync", "-f", d.Dir)) }

// Fail makes every further access end with an I/O error, until Reboot. The processes keep running.
func (d *Disk) Fail() {
	const shutDown, withoutFlush = 0x8004587d, 2 // See ioctl_xfs_goingdown(2), which ext4 supports too.
	root := d.open()
	defer root.Close()
	d.must(unix.IoctlSetPointerInt(int(root.Fd()), shutDown, withoutFlush))
}

// MakeReadOnly lasts until Reboot. No process may have a file open for writing.
func (d *Disk) MakeReadOnly() {
	d.must(d.open().Close())
	Await(d.t, 10*time.Second, d.Dir+" to become read-only", func() bool {
		return unix.Mount("", d.Dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, "") == nil
	})
}

// Reboot kills the programs that use the disk, and mounts it again.
func (d *Disk) Reboot() {
	d.unmount()
	d.must(d.mount())
}

// CutPower makes the disks lose what was not flushed, all at the same moment, and reboots them.
func CutPower(disks ...*Disk) {
	for _, d := range disks {
		signalAll(d.users(), unix.SIGSTOP)
	}
	for _, d := range disks {
		d.Fail()
	}
	for _, d := range disks {
		d.Reboot()
	}
}

// Fill takes all free space until free is called.
func (d *Disk) Fill() (free func()) {
	d.must(d.open().Close())
	ballast, err := os.Create(filepath.Join(d.Dir, "ballast"))
	d.must(err)
	defer ballast.Close()
	for end, size := int64(0), int64(diskSize); size >= 1024; {
		if err := unix.Fallocate(int(ballast.Fd()), 0, end, size); err == nil {
			end += size
		} else {
			size /= 2
		}
	}
	if err := os.WriteFile(ballast.Name()+".rest", make([]byte, 8<<20), 0o600); !errors.Is(err, unix.ENOSPC) {
		d.t.Fatalf("disk %s is not full: %v", d.Dir, err)
	}
	return func() {
		d.must(errors.Join(os.Remove(ballast.Name()), os.RemoveAll(ballast.Name()+".rest")))
		d.Flush()
	}
}
