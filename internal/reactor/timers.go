package reactor

import (
	"container/heap"
	"time"
)

// timers is a heap of the tasks that wait with a deadline, earliest first.
type timers []*Task

func (ts timers) Len() int           { return len(ts) }
func (ts timers) Less(i, j int) bool { return ts[i].deadline.Before(ts[j].deadline) }

func (ts timers) Swap(i, j int) {
	ts[i], ts[j] = ts[j], ts[i]
	ts[i].timerIndex, ts[j].timerIndex = i, j
}

// Push implements heap.Interface.
func (ts *timers) Push(x any) {
	t := x.(*Task)
	t.timerIndex = len(*ts)
	*ts = append(*ts, t)
}

// Pop implements heap.Interface.
func (ts *timers) Pop() any {
	old := *ts
	t := old[len(old)-1]
	old[len(old)-1] = nil
	*ts = old[:len(old)-1]
	t.timerIndex = -1
	return t
}

func (ts *timers) set(t *Task, deadline time.Time) {
	t.deadline = deadline
	heap.Push(ts, t)
}

func (ts *timers) clear(t *Task) { heap.Remove(ts, t.timerIndex) }

// expire removes the earliest task and marks it as expired, if its deadline is not after now. Otherwise
// it returns nil.
func (ts *timers) expire(now time.Time) *Task {
	if len(*ts) == 0 || (*ts)[0].deadline.After(now) {
		return nil
	}
	t := heap.Pop(ts).(*Task)
	t.expired = true
	return t
}
