package catalog

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// maxUnreadDDL limits the length of unreadDDL.list. Further transactions are merged into its last element.
const maxUnreadDDL = 64

// unreadDDL is the DDL that this process knows about and the snapshot may lack.
type unreadDDL struct {
	list []endedDDL
	all  sqlparse.Redefinition // all sums up list.
	// after is the result of base.After(all), unless base is nil.
	base, after *routing.Catalog
}

type endedDDL struct {
	at  time.Time
	ddl sqlparse.Redefinition
}

func (u *unreadDDL) exists() bool { return len(u.list) > 0 }

// explains reports whether there is DDL whose text accounts for what the checks have found.
func (u *unreadDDL) explains(found change) bool {
	return u.exists() && (!u.all.Unexplained || found < functionsChanged)
}

func (u *unreadDDL) endedAfter(t time.Time) bool {
	return u.exists() && u.list[len(u.list)-1].at.After(t)
}

// add records a transaction that has ended, and reports whether it concerns more than the earlier ones.
func (u *unreadDDL) add(now time.Time, ddl sqlparse.Redefinition) (grew bool) {
	if len(u.list) < maxUnreadDDL {
		u.list = append(u.list, endedDDL{})
	}
	last := &u.list[len(u.list)-1]
	last.at = now
	last.ddl.Merge(ddl)
	grew = u.all.Merge(ddl)
	if grew {
		u.base = nil
	}
	return grew
}

// clearBefore forgets the transactions that ended before a time.
func (u *unreadDDL) clearBefore(t time.Time) {
	*u = unreadDDL{list: slices.DeleteFunc(u.list, func(e endedDDL) bool { return e.at.Before(t) })}
	for _, e := range u.list {
		u.all.Merge(e.ddl)
	}
}

// appliedTo returns what remains known of a snapshot.
func (u *unreadDDL) appliedTo(c *routing.Catalog) *routing.Catalog {
	if u.base != c {
		u.base, u.after = c, c.After(u.all)
	}
	return u.after
}
