package changes

import (
	"sync/atomic"
	"time"
)

// These say how long one call of a View's method keeps up the demand for WAL and for Visible.
const (
	streamDemandPeriod     = 2 * time.Second
	visibilityDemandPeriod = 100 * time.Millisecond
)

var clockStart = time.Now()

// clock returns the monotonic time in a form that fits into an atomic variable.
func clock() time.Duration { return time.Since(clockStart) }

// demand tells a goroutine whether readers have recently needed its work.
type demand struct {
	period time.Duration
	until  atomic.Int64  // until is when the demand expires, by clock.
	wake   chan struct{} // wake has one slot, which is full if the goroutine should look for work.
}

func (d *demand) init(period time.Duration) { d.period, d.wake = period, make(chan struct{}, 1) }

// renew keeps up the demand for at least half its period. Most calls write to no shared memory.
func (d *demand) renew() {
	if now := clock(); time.Duration(d.until.Load())-now < d.period/2 {
		d.until.Store(int64(now + d.period))
		d.signal()
	}
}

func (d *demand) active() bool { return clock() < time.Duration(d.until.Load()) }

func (d *demand) signal() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}
