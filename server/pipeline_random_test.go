package server

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// nameBatchGenerator generates batches that reuse a few statement names and often fail.
type nameBatchGenerator struct {
	*rand.Rand
	comment string // comment is appended to each query.
	history []string
}

func (d *nameBatchGenerator) pick(of ...string) string { return of[d.IntN(len(of))] }

func (d *nameBatchGenerator) frames() (string, []byte) {
	name, sql := d.pick("", "", "a", "b", "c"), d.pick("select 1", "select 2", "select 3", "selec", "select 1/0")+d.comment
	switch d.IntN(12) {
	case 0, 1, 2:
		return "Parse " + name + " " + sql, mParse(name, sql)
	case 3, 4, 5, 6:
		return "run " + name, mRun(name)
	case 7:
		return "Describe " + name, mDescribe('S', name)
	case 8, 9:
		return "Close " + name, mClose('S', name)
	case 10:
		return "one", concat(mParse("", sql), mRun(""))
	}
	return "failure", mBind("", "no such")
}

func (d *nameBatchGenerator) batch() (all []byte) {
	if d.IntN(6) == 0 {
		sql := d.pick("select 4", "execute b", "prepare a as select 5", "deallocate a", "deallocate all", "begin", "rollback")
		d.history = append(d.history, "Query "+sql)
		return mQuery(sql)
	}
	for range d.IntN(5) {
		description, frames := d.frames()
		d.history, all = append(d.history, description), append(all, frames...)
	}
	d.history = append(d.history, "Sync")
	return append(all, mSync()...)
}

// TestRandomNames checks that pipelines with named statements and errors get the same replies as from
// PostgreSQL.
func TestRandomNames(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mode    config.PoolMode
		reuse   time.Duration
		comment string // comment contains $1, because only unnamed statements with a parameter are reused.
	}{
		"transaction": {mode: config.PoolTransaction},
		"session":     {mode: config.PoolSession},
		"reuse":       {config.PoolTransaction, time.Hour, " -- $1"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(s *rigConfig) {
				s.Auth, s.Pool.Mode, s.pools.Size, s.Pool.MaxPreparedStatements, s.Pool.ReuseUnnamedStatements, s.Pool.ReuseSimpleQueries = config.AuthTrust, c.mode, 2, 2, c.reuse, c.reuse
			})
			seed := pgtest.Seed(t)
			d := &nameBatchGenerator{Rand: rand.New(rand.NewPCG(seed, 0)), comment: c.comment}
			all := []*clientPair{newClientPair(r, "bench", nil), newClientPair(r, "bench", nil)}
			for range pgtest.Rounds(300, 600) {
				w := all[d.IntN(len(all))]
				d.history = append(d.history, fmt.Sprintf("-- %p", w))
				var send []byte
				for range 1 + d.IntN(6) {
					send = append(send, d.batch()...)
				}
				n := countBatches(send)
				w.pooled.send(send)
				w.direct.send(send)
				if got, want := w.pooled.replies(n), w.direct.replies(n); got != want {
					t.Fatalf("got  %s\nwant %s\nof\n%s", got, want, strings.Join(d.history[max(0, len(d.history)-100):], "\n"))
				}
			}
		})
	}
}
