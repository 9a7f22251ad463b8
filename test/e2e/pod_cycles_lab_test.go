//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestCycles attaches and detaches pods, 16 at a time and 100 in all, or as many as the environment variable CYCLES
// says. Afterwards, the node daemon must not hold more goroutines, descriptors or network namespaces than before.
// Memory and threads vary with the machine's load, so "make bench PARTS=cycles" measures those.
func TestCycles(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	cycles := 100
	if n := os.Getenv("CYCLES"); n != "" {
		if _, err := fmt.Sscan(n, &cycles); err != nil {
			t.Fatalf("CYCLES=%s: %v", n, err)
		}
	}
	const atOnce = 16
	w := newWorld(t, site.Options{NodeArgs: []string{"--metrics-bind-address", metricsAddress}})
	before := w.snapshot(0)
	calls := make([]site.Call, atOnce)
	for i := range calls {
		pod, netns := w.newPod(fmt.Sprintf("web%d", i), 0)
		calls[i] = w.Attach("", pod, w.lan, netns)
	}
	cycle := func(n int) {
		var wg sync.WaitGroup
		next := make(chan struct{}, n)
		for range n {
			next <- struct{}{}
		}
		close(next)
		for _, call := range calls {
			wg.Go(func() {
				for range next {
					for _, call.Command = range []string{"ADD", "DEL"} {
						if err := w.callWithRetries(call); err != nil {
							t.Errorf("%s: %v", call.Command, err)
						}
					}
				}
			})
		}
		wg.Wait()
		w.waitForCleanup(0, before)
	}
	cycle(2 * atOnce) // creates what is created only once
	was := w.idleResourceUse()
	cycle(cycles)
	poll.Eventually(t, func() error {
		now := w.idleResourceUse()
		if now.Goroutines > was.Goroutines || now.Descriptors > was.Descriptors || now.Namespaces > was.Namespaces {
			return fmt.Errorf("after %d cycles the node daemon holds %+v, and before them %+v", cycles, now, was)
		}
		return nil
	})
	t.Logf("the node daemon holds %+v", was)
}

// resourceUse counts what a daemon holds.
type resourceUse struct {
	Goroutines, Descriptors, Namespaces int
}

// min returns the smaller of each count.
func (h resourceUse) min(other resourceUse) resourceUse {
	return resourceUse{
		Goroutines:  min(h.Goroutines, other.Goroutines),
		Descriptors: min(h.Descriptors, other.Descriptors),
		Namespaces:  min(h.Namespaces, other.Namespaces),
	}
}

// idleResourceUse returns the least that the node daemon of node 0 holds in some samples. Its periodic work holds more
// for a moment, so the samples may never be equal.
func (w *world) idleResourceUse() resourceUse {
	w.t.Helper()
	least := w.currentResourceUse()
	for range 10 {
		least = least.min(w.currentResourceUse())
	}
	return least
}

// currentResourceUse returns what the node daemon of node 0 holds now.
func (w *world) currentResourceUse() resourceUse {
	w.t.Helper()
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", w.pid("node.pid")))
	w.must(err)
	namespaces := map[string]bool{}
	for _, file := range files {
		target, _ := os.Readlink(file) // the descriptor may have been closed meanwhile
		if strings.HasPrefix(target, "net:") {
			namespaces[target] = true
		}
	}
	held := resourceUse{Descriptors: len(files), Namespaces: len(namespaces)}
	metrics := w.runOnNode(0, "busybox", "wget", "-qO-", "http://"+metricsAddress+"/metrics")
	_, goroutines, _ := strings.Cut(metrics, "\ngo_goroutines ")
	_, err = fmt.Sscan(goroutines, &held.Goroutines)
	if err != nil || held.Descriptors == 0 {
		w.t.Fatalf("can't count what the node daemon holds: %+v, error %v", held, err)
	}
	return held
}
