//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"log"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// nodeReactionTime is how long the workloads are watched after a refusal or an expiry, on which the node may act with a delay.
const nodeReactionTime = 20 * time.Second

// busyLabs has an element for each lab that starts or moves its workloads. Only that takes much processor time.
var busyLabs = make(chan struct{}, runtime.GOMAXPROCS(0)+1)

func takeTurn(do func()) {
	busyLabs <- struct{}{}
	defer func() { <-busyLabs }()
	do()
}

// waitForFreeTurn holds back a new lab while the others have work to do, so a busy machine gets fewer labs.
func waitForFreeTurn() {
	for len(busyLabs) == cap(busyLabs) {
		time.Sleep(time.Second)
	}
}

// adminRun is the lab of one cell.
type adminRun struct {
	*world
	cell         adminCell
	bridge, ours *adminSide
	pairs        []*twins
	// timeline gets the steps, and each change of a workload. It is kept with the daemons' logs.
	timeline *log.Logger
}

func newAdminRun(t *testing.T, cell adminCell) *adminRun {
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}, Env: []string{"GOMAXPROCS=1"}})
	w.prioritizeOVS()
	w.must(w.Lab.DHCP.Stop())
	file, err := os.Create(filepath.Join(w.Lab.Dir, "timeline.log"))
	w.must(err)
	t.Cleanup(func() { file.Close() })
	r := &adminRun{world: w, cell: cell, timeline: log.New(file, "", log.Ltime)}
	r.bridge = &adminSide{world: w, cell: cell, name: "bridge", gatewayNetns: w.newLinuxBridge().switchNetns()}
	r.ours = &adminSide{world: w, cell: cell, name: "ours", gatewayNetns: w.Lab.PhysNetns()}
	for i, kind := range twinKinds {
		r.pairs = append(r.pairs, r.newTwins(kind, byte(i)))
	}
	r.onBothSides((*adminSide).startService)
	return r
}

func (r *adminRun) play() {
	ctx, cancel := context.WithCancel(r.t.Context())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	for _, pair := range r.pairs {
		watching.Go(func() { pair.watch(ctx) })
	}
	r.step("start", func() { r.bootAll((*twins).start) })
	r.step("act", r.act)
	r.step("migration", func() {
		takeTurn(func() { r.forEachPair((*twins).migrate) })
		time.Sleep(earlyT1) // The clients renew on the new node, or that node checks their leases.
	})
	if r.cell.act.repair != nil {
		r.step("repair", func() {
			r.onBothSides(r.cell.act.repair)
			r.forEachPair((*twins).waitForBridge)
		})
	}
	r.step("restart", func() { r.bootAll((*twins).restart) })
}

func (r *adminRun) bootAll(boot func(*twins)) {
	takeTurn(func() { r.forEachPair(boot) })
	r.forEachPair((*twins).waitForBridge)
}

// step does something, and waits until the twins of each pair fare alike or have a difference.
func (r *adminRun) step(name string, do func()) {
	r.timeline.Println("step:", name)
	for _, pair := range r.pairs {
		pair.beginStep(name)
	}
	do()
	r.forEachPair((*twins).waitForAgreement)
}

// act lets the administrator act, and gives the clients and the node the time to notice.
func (r *adminRun) act() {
	r.onBothSides(r.cell.act.do)
	switch {
	case r.cell.act.outlastsLease:
		r.forEachPair((*twins).allowEndIfRefused)
		time.Sleep(r.ours.scope.LeaseTime + nodeReactionTime)
	case r.ours.scope.T1 == earlyT1:
		r.onBothSides((*adminSide).renewUdhcpc)
		time.Sleep(earlyT1 + nodeReactionTime)
	}
}

func (r *adminRun) onBothSides(do func(*adminSide)) {
	doSideBySide(r.t, []*adminSide{r.bridge, r.ours}, do)
}

// forEachPair leaves out the pairs that have a result, since their further differences would follow from that.
func (r *adminRun) forEachPair(do func(*twins)) {
	doSideBySide(r.t, r.pairs, func(pair *twins) {
		if pair.result() == "" {
			do(pair)
		}
	})
}

// doSideBySide calls a function for all items at once. It ends the test if a fatal error has ended one of the calls.
func doSideBySide[T any](t *testing.T, items []T, do func(T)) {
	returned := make(chan struct{}, len(items))
	var running sync.WaitGroup
	for _, item := range items {
		running.Go(func() {
			do(item)
			returned <- struct{}{}
		})
	}
	running.Wait()
	if len(returned) < len(items) {
		t.FailNow()
	}
}
