package admit

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/binary"
	"sync"
)

// Keys maps the process IDs that clients received at login to the targets of their cancel requests.
type Keys[T any] struct {
	mu    sync.Mutex // mu guards byPID.
	byPID map[uint32]keyEntry[T]

	fixedMask, fixedBits uint32 // These are the bits that UseRange has fixed in all generated IDs.
}

type keyEntry[T any] struct {
	target T
	secret string // secret is what a cancel request must present.
}

// SyntheticPIDBit is set in every generated process ID, so that the ID cannot be used to terminate an
// unrelated process by mistake. Linux process IDs go up to 2^22.
const SyntheticPIDBit = 1 << 30

// UseRange confines the generated process IDs to the nth of 16 ranges. It must be called before Add.
func (keys *Keys[T]) UseRange(n int) {
	const ranges, size = 16, SyntheticPIDBit / 16
	keys.fixedMask, keys.fixedBits = (ranges-1)*size, uint32(n)%ranges*size
}

// Add registers a target and returns its process ID and a random secret of n bytes. It uses pid, the
// ID of a real backend, unless pid is 0 or already in use. Otherwise it generates an ID.
func (keys *Keys[T]) Add(pid uint32, n int, target T) (_ uint32, secret []byte) {
	secret = make([]byte, n)
	_, _ = rand.Read(secret) // rand.Read never fails.
	for !keys.claim(pid, secret, target) {
		var b [4]byte
		_, _ = rand.Read(b[:])
		pid = binary.BigEndian.Uint32(b[:])&0x7fffffff | SyntheticPIDBit // Process IDs are positive.
		pid = pid&^keys.fixedMask | keys.fixedBits
	}
	return pid, secret
}

// AddExisting registers a transferred session under the process ID and secret that its client already
// has. If the ID is in use, the session gets a new one, which its client does not know.
func (keys *Keys[T]) AddExisting(pid uint32, secret []byte, target T) uint32 {
	if !keys.claim(pid, secret, target) {
		pid, _ = keys.Add(0, max(len(secret), 4), target)
	}
	return pid
}

// claim registers a target, unless pid is 0 or in use.
func (keys *Keys[T]) claim(pid uint32, secret []byte, target T) bool {
	keys.mu.Lock()
	defer keys.mu.Unlock()
	if _, taken := keys.byPID[pid]; taken || pid == 0 {
		return false
	}
	if keys.byPID == nil {
		keys.byPID = map[uint32]keyEntry[T]{}
	}
	keys.byPID[pid] = keyEntry[T]{target, string(secret)}
	return true
}

func (keys *Keys[T]) get(pid uint32) (keyEntry[T], bool) {
	keys.mu.Lock()
	defer keys.mu.Unlock()
	k, ok := keys.byPID[pid]
	return k, ok
}

// Find returns the target for a process ID, and false if no client has that ID.
func (keys *Keys[T]) Find(pid uint32) (T, bool) {
	k, ok := keys.get(pid)
	return k.target, ok
}

// Check is like Find, and also reports whether secret is the client's.
func (keys *Keys[T]) Check(pid uint32, secret []byte) (target T, known, correct bool) {
	k, known := keys.get(pid)
	return k.target, known, known && subtle.ConstantTimeCompare([]byte(k.secret), secret) == 1
}

// Secret returns the secret that a cancel request for this process ID must present.
func (keys *Keys[T]) Secret(pid uint32) []byte {
	k, _ := keys.get(pid)
	return []byte(k.secret)
}

// Remove unregisters a process ID.
func (keys *Keys[T]) Remove(pid uint32) {
	keys.mu.Lock()
	defer keys.mu.Unlock()
	delete(keys.byPID, pid)
}
