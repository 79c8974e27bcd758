package fleet

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// fakeVIP tracks which members hold a virtual IP. It simulates a kernel that expires the address as
// late as it may.
type fakeVIP struct {
	mu        sync.Mutex // mu guards the fields below.
	expiresAt map[string]time.Time
	stuck     string // stuck names the member that cannot drop the address.
	heldTwice bool
}

// memberVIP is one member's handle on a fakeVIP.
type memberVIP struct {
	*fakeVIP
	name string
}

func (s memberVIP) Hold() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expiresAt[s.name] = time.Now().Add(addressLifetime + addressSlack)
	s.heldTwice = s.heldTwice || len(s.holders()) > 1
	return nil
}

func (s memberVIP) Drop() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stuck == s.name {
		return errors.New("as after kill -9")
	}
	delete(s.expiresAt, s.name)
	return nil
}

func (memberVIP) Check() error { return nil }

func (memberVIP) Announce() error { return nil }

func (memberVIP) String() string { return "the address" }

func (p *fakeVIP) holders() (names []string) {
	for name, until := range p.expiresAt {
		if time.Now().Before(until) {
			names = append(names, name)
		}
	}
	return names
}

func (p *fakeVIP) currentHolders() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Join(p.holders(), " ")
}

// TestHandOverWaitsUntilHeard checks that a former leader stays until its successor knows that the address is free.
func TestHandOverWaitsUntilHeard(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTestFleet(t, "a", "b", "c")
		m := r.start("a")
		close(m.quiesced)
		time.Sleep(time.Millisecond) // A reply's time must not be zero.
		term := m.raft().CurrentTerm()
		reply := m.handleHeartbeat(heartbeat{Leader: "b", Term: term + 1})
		if m.followsLaterTerm(term) {
			t.Error("the member would stop before its reply has arrived")
		}
		m.handleHeartbeat(heartbeat{Leader: "b", Term: term + 1, Echo: reply.At})
		if !m.followsLaterTerm(term) {
			t.Error("the member waits although the leader has its reply")
		}
	})
}

// TestAddressMoves checks that the virtual IP follows the leadership. It moves immediately after a
// handover. If the old leader cannot drop it, it moves after the kernel has expired it.
func TestAddressMoves(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTestFleet(t, "a", "b", "c")
		r.vip = &fakeVIP{expiresAt: map[string]time.Time{}}
		for name := range r.members {
			close(r.start(name).quiesced)
		}
		leads := func() bool {
			lead := r.leaderOrNil()
			return lead != nil && r.vip.currentHolders() == lead.Name
		}
		r.waitUntil("the leader has the address", leads)
		began := time.Now()
		r.leader().HandOver()
		r.waitUntil("the next leader has it", leads)
		// A leader that waits for the address to expire needs longer than this limit.
		if took := time.Since(began); took > addressLifetime+addressSlack {
			t.Errorf("it took %v to hand it over", took)
		}

		oldLeader := r.leader()
		r.vip.mu.Lock()
		r.vip.stuck = oldLeader.Name
		r.vip.mu.Unlock()
		oldLeader.shutdown()
		delete(r.up, oldLeader.Name)
		r.waitUntil("the third leader has it", leads)
		r.vip.mu.Lock()
		defer r.vip.mu.Unlock()
		if r.vip.heldTwice {
			t.Error("two members held the address at once")
		}
	})
}

// TestVirtualIP checks, in a private network namespace, that the address is added, announced to
// neighbors and removed, and that it expires if it is not renewed.
//
// It is not parallel, because a child process holds the other tests' locks on raft.db until it calls exec. In
// their virtual time, that outlasts any timeout.
func TestVirtualIP(t *testing.T) {
	runtime.LockOSThread() // Never unlocked: the thread ends with the test, and so does the namespace.
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		pgtest.Unavailable(t, "it cannot create a network namespace: %v", err)
	}
	for _, line := range []string{"link add one type veth peer name other", "addr add 10.9.0.1/24 dev one",
		"addr add fd00:9::1/64 dev one nodad", "link set other up", "link set one up"} {
		if out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v: %s", line, err, out)
		}
	}
	awaitAnnouncement := captureAnnouncements(t, "other")
	for _, address := range []string{"10.9.0.100/24", "fd00:9::100/64"} {
		v := VirtualIP{Address: netip.MustParsePrefix(address)}
		for _, err := range []error{v.Drop(), v.Hold(), v.Hold(), v.Announce()} {
			if err != nil {
				t.Fatalf("%s: %v", address, err)
			}
		}
		if !hasAddress(t, address) {
			t.Errorf("%s was not added", address)
		}
		awaitAnnouncement(v.Address.Addr())
		if err := v.Drop(); err != nil || hasAddress(t, address) {
			t.Errorf("%s is still there: %v", address, err)
		}
	}
	v := VirtualIP{Address: netip.MustParsePrefix("10.9.0.100/24"), Link: "one"}
	if err := v.Hold(); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	for asked := began; hasAddress(t, "10.9.0.100/24"); asked = time.Now() {
		if asked.Sub(began) > addressLifetime+addressSlack {
			t.Fatal("the address did not expire")
		}
		time.Sleep(20 * time.Millisecond)
	}
	if err := (VirtualIP{Address: netip.MustParsePrefix("10.8.0.100/24")}).Hold(); err == nil || !strings.Contains(err.Error(), "no interface has an address in 10.8.0.0/24") {
		t.Errorf("another network: %v", err)
	}
}

func hasAddress(t *testing.T, address string) bool {
	l, err := net.InterfaceByName("one")
	if err != nil {
		t.Fatal(err)
	}
	all, err := l.Addrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range all {
		if a.String() == address {
			return true
		}
	}
	return false
}

// captureAnnouncements captures packets on an interface. The returned function waits for a packet that
// announces an address.
func captureAnnouncements(t *testing.T, link string) (awaitAnnouncement func(netip.Addr)) {
	l, err := net.InterfaceByName(link)
	if err != nil {
		t.Fatal(err)
	}
	const everything = unix.ETH_P_ALL << 8 // The protocol is in network byte order.
	s, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, everything)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(s) })
	if err := unix.Bind(s, &unix.SockaddrLinklayer{Protocol: everything, Ifindex: l.Index}); err != nil {
		t.Fatal(err)
	}
	return func(address netip.Addr) {
		t.Helper()
		packet := make([]byte, 2000)
		for deadline := time.Now().Add(5 * time.Second); time.Now().Before(deadline); {
			if err := unix.SetsockoptTimeval(s, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Sec: 1}); err != nil {
				t.Fatal(err)
			}
			n, _, err := unix.Recvfrom(s, packet, 0)
			arp := err == nil && n >= 28 && bytes.Equal(packet[:8], []byte{0, 1, 8, 0, 6, 4, 0, 1}) && bytes.Equal(packet[14:18], packet[24:28])
			advertised := err == nil && n >= 72 && packet[0]>>4 == 6 && packet[40] == 136
			if arp && bytes.Equal(packet[14:18], address.AsSlice()) || advertised && bytes.Equal(packet[48:64], address.AsSlice()) {
				return
			}
		}
		t.Errorf("%s was not announced", address)
	}
}
