package history

import "fmt"

// Guarantee is a consistency guarantee, for one session or across all sessions.
type Guarantee int

const (
	ReadYourWrites Guarantee = iota // ReadYourWrites means that a client reads its own writes, or newer versions.
	// MonotonicReads means that a client never reads an older version than it has already read.
	MonotonicReads
	// MonotonicWrites means that a client that sees a write also sees the writer's earlier writes.
	MonotonicWrites
	// WritesFollowReads means that a client that sees a write also sees what the writer had read before
	// it.
	WritesFollowReads
	numberOfGuarantees = iota

	// Freshness means that no read misses a write that was already acknowledged to any client. Stale
	// checks it.
	Freshness = Guarantee(numberOfGuarantees)
)

func (g Guarantee) String() string {
	return [...]string{"read your writes", "monotonic reads", "monotonic writes", "writes follow reads", "freshness"}[g]
}

// Violation is a read that returned an older version than a guarantee allows.
type Violation struct {
	Guarantee  Guarantee
	Op         Op
	MinVersion int64 // MinVersion is the oldest version that the guarantee allows.
}

func (v Violation) String() string {
	return fmt.Sprintf("%s: %s: want at least version %d", v.Guarantee, v.Op, v.MinVersion)
}

// versions holds the minimum version that must be seen, indexed by key.
type versions []int64

func (v versions) raise(key int, version int64) { v[key] = max(v[key], version) }

func (v versions) merge(w versions) {
	for key, version := range w {
		v.raise(key, version)
	}
}

// minVersions holds the minimum versions that a client must see, for each guarantee.
type minVersions [numberOfGuarantees]versions

// keyVersion identifies one version of a key.
type keyVersion struct {
	key     int
	version int64
}

// checker holds the state of Guarantees while it walks through a history.
type checker struct {
	keys    int
	clients map[int]*minVersions
	// dependencies has, for each write, the versions that its client had written and those that it had
	// observed, directly or indirectly.
	dependencies map[keyVersion]minVersions
	violations   []Violation
}

// Guarantees returns every read that violates a session guarantee, in order. A read that violates
// several guarantees is reported once, with the first of them.
func Guarantees(ops []Op) []Violation {
	j := &checker{clients: map[int]*minVersions{}, dependencies: map[keyVersion]minVersions{}}
	for _, o := range ops {
		j.keys = max(j.keys, o.Key+1)
	}
	for _, o := range inOrder(ops) {
		if o.Kind == Write {
			j.write(o)
		} else {
			j.read(o)
		}
	}
	return j.violations
}

func (check *checker) client(id int) *minVersions {
	c := check.clients[id]
	if c == nil {
		c = &minVersions{}
		for g := range c {
			c[g] = make(versions, check.keys)
		}
		check.clients[id] = c
	}
	return c
}

// write records the dependencies of a write: the client's own writes for MonotonicWrites, and
// everything else that the client has observed for WritesFollowReads.
func (check *checker) write(o Op) {
	c := check.client(o.Client)
	var b minVersions
	b[MonotonicWrites] = append(versions(nil), c[ReadYourWrites]...)
	b[WritesFollowReads] = append(versions(nil), c[MonotonicReads]...)
	b[WritesFollowReads].merge(c[MonotonicWrites])
	b[WritesFollowReads].merge(c[WritesFollowReads])
	check.dependencies[keyVersion{o.Key, o.Version}] = b
	c[ReadYourWrites].raise(o.Key, o.Version)
}

// read checks a read against the client's minimum versions, and then raises them by what it observed.
func (check *checker) read(o Op) {
	c := check.client(o.Client)
	for g := range c {
		if least := c[g][o.Key]; o.Version < least {
			check.violations = append(check.violations, Violation{Guarantee(g), o, least})
			break
		}
	}
	c[MonotonicReads].raise(o.Key, o.Version)
	for g, v := range check.dependencies[keyVersion{o.Key, o.Version}] {
		c[g].merge(v)
	}
}
