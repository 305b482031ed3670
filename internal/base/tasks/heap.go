package tasks

import (
	"container/heap"

	"github.com/locksidecar/locksidecar/internal/base/clock"
)

// taskHeap is a min-heap by Task.order. It implements heap.Interface.
type taskHeap []*Task

func (h *taskHeap) add(task *Task, order clock.Instant) {
	task.order = order
	heap.Push(h, task)
}

func (t *Task) unschedule() {
	if t.heap != nil {
		heap.Remove(t.heap, t.index)
	}
}

func (h taskHeap) Len() int           { return len(h) }
func (h taskHeap) Less(i, j int) bool { return h[i].order < h[j].order }

func (h taskHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index = i
	h[j].index = j
}

func (h *taskHeap) Push(x any) {
	task := x.(*Task)
	task.heap = h
	task.index = len(*h)
	*h = append(*h, task)
}

func (h *taskHeap) Pop() any {
	last := len(*h) - 1
	task := (*h)[last]
	task.heap = nil

	(*h)[last] = nil
	*h = (*h)[:last]
	return task
}
