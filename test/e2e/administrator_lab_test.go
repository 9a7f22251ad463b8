//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestAdministrator runs the same workloads on our ports and on a Linux bridge, each with its own DHCP server. The servers'
// administrator acts, and then the VMs migrate and restart. Whoever is reachable on the bridge must be reachable here, and
// keep its address as it does there. The type twins has the exact rules.
func TestAdministrator(t *testing.T) {
	testenv.Declare(t, testenv.StartsFirst)
	t.Parallel()
	chosen := []string{"dhcpd,link,pool,add-reservation", "Kea,relay,pool,classes", "dnsmasq,link,reserved,change-reservation"}
	cells := slices.DeleteFunc(allAdminCells(), func(c adminCell) bool { return !slices.Contains(chosen, c.name()) })
	if len(cells) != len(chosen) {
		t.Fatalf("only %d of the cells %q exist", len(cells), chosen)
	}
	compareCells(t, cells)
}

// TestAdministratorEverywhere is TestAdministrator for every act at every kind of site.
func TestAdministratorEverywhere(t *testing.T) {
	testenv.Declare(t, testenv.Long, testenv.StartsFirst)
	t.Parallel()
	if os.Getenv(testenv.InterconnectEnv) != "all" {
		keepSetup(t, "each of its many labs would need an API server")
	}
	testenv.TakeSlot(t) // The labs share one slot, because they mostly wait.
	compareCells(t, allAdminCells())
}

// adminCell is an act at a kind of site.
type adminCell struct {
	server             string
	isRelayed, hasPool bool
	act                adminAct
}

func (c adminCell) name() string {
	way := map[bool]string{false: "link", true: "relay"}[c.isRelayed]
	scope := map[bool]string{false: "reserved", true: "pool"}[c.hasPool]
	return strings.Join([]string{c.server, way, scope, c.act.name}, ",")
}

func allAdminCells() (cells []adminCell) {
	for _, act := range adminActs {
		for _, server := range siteServers {
			for _, isRelayed := range []bool{false, true} {
				cells = append(cells, adminCell{server, isRelayed, true, act}, adminCell{server, isRelayed, false, act})
			}
		}
	}
	return slices.DeleteFunc(cells, func(c adminCell) bool { return c.act.needs != nil && !c.act.needs(c) })
}

// compareCells gives each cell a subtest and a lab, so that it can be repeated alone, and logs the table of results.
func compareCells(t *testing.T, cells []adminCell) {
	const maxLabs = 20
	labs := make(chan struct{}, maxLabs)
	rows := make([]string, len(cells))
	var running sync.WaitGroup
	for i, cell := range cells {
		labs <- struct{}{}
		waitForFreeTurn()
		starting, started := context.WithCancel(t.Context())
		running.Go(func() {
			defer started()
			defer func() { <-labs }()
			t.Run(cell.name(), func(t *testing.T) {
				rows[i] = cell.name() + "\tunfinished" + strings.Repeat("\t", len(twinKinds)-1) + "\n"
				r := newAdminRun(t, cell)
				started()
				r.play()
				rows[i] = r.tableRow()
			})
		})
		<-starting.Done()
	}
	running.Wait()
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 1, ' ', 0)
	heading := strings.Replace(strings.Join(twinKinds, "\t"), lab.Networkd, "networkd", 1)
	fmt.Fprintf(table, "\t%s\n%s", heading, strings.Join(rows, ""))
	table.Flush()
	t.Logf("The table has each workload's first difference and its step. = means none, and %q is allowed.\n%s", endedWithLease, &text)
}

func (r *adminRun) tableRow() string {
	row := r.cell.name()
	for _, pair := range r.pairs {
		row += "\t" + cmp.Or(pair.result(), "=")
	}
	return row + "\n"
}
