// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/util/workqueue"
)

// tasksAtATime is how many tasks run at the same time.
const tasksAtATime = 8

// tasks runs what takes time, so that the loop doesn't have to wait. Tasks about the same thing run
// one after the other, in the order in which they were added. A task that hangs doesn't hold up
// those about other things.
type tasks struct {
	ready workqueue.TypedInterface[string] // what the queued tasks are about

	mu     sync.Mutex
	queued map[string][]func(context.Context)
}

func newTasks() *tasks {
	return &tasks{ready: workqueue.NewTyped[string](), queued: map[string][]func(context.Context){}}
}

func (t *tasks) add(about string, task func(context.Context)) {
	t.mu.Lock()
	t.queued[about] = append(t.queued[about], task)
	t.mu.Unlock()
	t.ready.Add(about)
}

// run runs tasks until ctx ends. It returns when the last running task has ended.
func (t *tasks) run(ctx context.Context) error {
	context.AfterFunc(ctx, t.ready.ShutDown)
	var g errgroup.Group
	for range tasksAtATime {
		g.Go(func() error { return t.work(ctx) })
	}
	return g.Wait()
}

func (t *tasks) work(ctx context.Context) error {
	for {
		about, ended := t.ready.Get()
		if ended || ctx.Err() != nil {
			return ctx.Err()
		}
		t.mu.Lock()
		queued := t.queued[about]
		delete(t.queued, about)
		t.mu.Unlock()
		for _, task := range queued {
			if ctx.Err() != nil {
				break
			}
			task(ctx)
		}
		t.ready.Done(about)
	}
}
