// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package panics

import (
	"sync"
	"sync/atomic"
)

// Group is like a sync.WaitGroup, but passes a panic of its goroutines on to the caller of Wait. Work under a Catcher
// starts its goroutines with it, since a Catcher sees only the panics of its own goroutine.
type Group struct {
	running sync.WaitGroup
	first   atomic.Pointer[caught]
}

// Go calls do in a new goroutine.
func (g *Group) Go(do func()) {
	g.running.Go(func() { g.Do(do) })
}

// Do calls do in the caller's goroutine, and keeps its panic for Wait. It is for a goroutine that a library has started.
func (g *Group) Do(do func()) {
	g.first.CompareAndSwap(nil, catch(do))
}

// Wait waits for the goroutines of Go, and then repeats the first panic with its original stack.
func (g *Group) Wait() {
	g.running.Wait()
	if p := g.first.Load(); p != nil {
		panic(p)
	}
}
