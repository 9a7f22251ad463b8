// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// A Pool keeps control planes for further tests, since starting one and installing the manifests costs more processor time
// than most scenarios. The zero value is an empty pool.
type Pool struct {
	mu   sync.Mutex
	idle []*pooled
}

// pooled is a control plane of a pool.
type pooled struct {
	*ControlPlane
	setup string
	// prepared holds the stored objects, and firstServer is the API server's process, as they were before the first test.
	prepared    map[string][]byte
	firstServer *process
}

// Borrow returns a control plane that the test has to itself until it ends. prepare installs what a new control plane
// needs, and setup is a name for the result: tests with the same setup get each other's control planes.
//
// The test finds no object of an earlier one. A control plane isn't used again if its test has failed, has restarted a
// server, or leaves changes to objects that configure the server, such as CRDs, roles and admission policies. A test that reads the
// server's metrics, or needs a cluster with a new identity, must use New.
func (p *Pool) Borrow(t testing.TB, setup string, prepare func(*ControlPlane) error) *ControlPlane {
	t.Helper()
	testenv.NeedsTools(t)
	testenv.TakeSlot(t)
	c := p.take(setup)
	if c != nil {
		t.Cleanup(func() { p.giveBack(t, c) })
		return c.ControlPlane
	}
	plane, err := Start(t.Context(), Options{})
	if err != nil {
		t.Fatalf("start control plane: %v", err)
	}
	c = &pooled{ControlPlane: plane, setup: setup, firstServer: plane.apiserver}
	t.Cleanup(func() { p.giveBack(t, c) })
	if err := prepare(plane); err != nil {
		t.Fatalf("prepare control plane: %v", err)
	}
	c.prepared, err = plane.storedObjects(t.Context())
	if err != nil {
		t.Fatalf("read the objects of the control plane: %v", err)
	}
	return plane
}

// take removes an idle control plane from the pool. It returns nil if there is none with this setup.
func (p *Pool) take(setup string) *pooled {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.idle, func(c *pooled) bool { return c.setup == setup })
	if i < 0 {
		return nil
	}
	c := p.idle[i]
	p.idle = slices.Delete(p.idle, i, i+1)
	return c
}

// giveBack puts the control plane of a test that has ended into the pool, or else stops it.
func (p *Pool) giveBack(t testing.TB, c *pooled) {
	if !c.resetAfter(t) {
		c.stopAfter(t)
		return
	}
	c.reportProcessorTime(t)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, c)
}

// resetAfter undoes what a test has done to the control plane, and reports whether that was possible.
func (c *pooled) resetAfter(t testing.TB) bool {
	if t.Failed() || c.apiserver != c.firstServer {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	err := c.reset(ctx, c.prepared)
	if errors.Is(err, errReconfigured) {
		t.Logf("The control plane isn't used again: %v", err)
	} else if err != nil {
		t.Errorf("reset control plane: %v", err)
	}
	return err == nil
}

// Close stops the idle control planes.
func (p *Pool) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var errs []error
	for _, c := range p.idle {
		errs = append(errs, c.Stop())
	}
	p.idle = nil
	return errors.Join(errs...)
}
