//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"slices"
	"syscall"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// adminAct is something that a DHCP server's administrator does while the workloads run.
type adminAct struct {
	name string
	// needs says at which sites the act is possible. nil means at all.
	needs func(adminCell) bool
	// outlastsLease gives the site short leases, and has the VMs migrate only when those from before the act have expired.
	outlastsLease bool
	// prepare changes the scope before the server first starts, and repair follows the migration. Both are optional.
	prepare, do, repair func(*adminSide)
}

// adminActs has the slowest acts first.
var adminActs = []adminAct{
	{name: "fail-back", needs: adminCell.hasKeaPool, outlastsLease: true, prepare: (*adminSide).startPartner, do: (*adminSide).stopServer, repair: (*adminSide).failBack},
	{name: "balance-and-fail-back", needs: adminCell.hasKeaPool, outlastsLease: true, prepare: (*adminSide).balanceLoad, do: (*adminSide).stopServer, repair: (*adminSide).failBack},
	{name: "stop", outlastsLease: true, do: (*adminSide).stopServer, repair: (*adminSide).startServer},
	{name: "replace", outlastsLease: true, do: (*adminSide).replaceServer},
	{name: "replace-and-renumber", needs: adminCell.lacksPool, outlastsLease: true, do: (*adminSide).replaceAndRenumber},
	{name: "expire-reservation", needs: adminCell.lacksPool, outlastsLease: true, do: (*adminSide).deleteReservations},
	{name: "reassign-reservation", needs: adminCell.lacksPool, outlastsLease: true, do: (*adminSide).reassignReservations},
	{name: "fail-over", needs: adminCell.canFailOver, outlastsLease: true, prepare: (*adminSide).startPartner, do: (*adminSide).stopServer},
	{name: "add-reservation", needs: adminCell.usesPool, do: (*adminSide).addReservations},
	{name: "delete-and-add-reservation", needs: adminCell.lacksPool, do: (*adminSide).deleteReservations, repair: (*adminSide).addReservations},
	{name: "change-reservation", prepare: (*adminSide).reserveForAll, do: (*adminSide).changeReservations},
	{name: "delete-reservation", needs: adminCell.usesPool, prepare: (*adminSide).reserveForAll, do: (*adminSide).deleteReservations},
	{name: "move-pool", needs: adminCell.usesPool, do: (*adminSide).movePool},
	{name: "classes", needs: adminCell.usesPool, prepare: (*adminSide).matchByMAC, do: (*adminSide).choosePoolsByClass},
	{name: "fill-pool", needs: adminCell.usesPool, do: (*adminSide).fillPool},
	{name: "lose-leases", needs: adminCell.recordsLeases, do: (*adminSide).loseLeases},
	{name: "delete-lease", needs: adminCell.recordsLeases, prepare: (*adminSide).renewLate, do: (*adminSide).deleteLeases},
}

func (c adminCell) usesPool() bool      { return c.hasPool }
func (c adminCell) lacksPool() bool     { return !c.hasPool }
func (c adminCell) canFailOver() bool   { return c.server != lab.ServerDnsmasq }
func (c adminCell) hasKeaPool() bool    { return c.hasPool && c.server == lab.ServerKea }
func (c adminCell) recordsLeases() bool { return c.hasPool || c.server != lab.ServerDhcpd }

// These are the last bytes of the addresses at which the parts of the subnet begin.
const (
	firstReservations = 50
	otherReservations = 70
	widenedPool       = 100
	firstPool         = 160
	otherPool         = 200
)

const (
	earlyT1          = 10 * time.Second
	guestVendorClass = "MSFT 5.0"
)

// adminSide is our network or the bridge, with its DHCP servers and one of each pair of twins.
type adminSide struct {
	*world
	cell         adminCell
	name         string
	gatewayNetns string
	service      *lab.DHCPService
	scope        lab.Scope
	hosts        []*twin
}

func (s *adminSide) startService() {
	var err error
	config := lab.ServiceConfig{Name: s.name, GatewayNetns: s.gatewayNetns, Kind: s.cell.server, Relayed: s.cell.isRelayed}
	s.service, err = s.Lab.NewDHCPService(s.t.Context(), config)
	s.must(err)
	s.scope = s.cell.leaseTimes()
	s.reserveForAll()
	if s.cell.hasPool {
		s.scope.Pools = []lab.Pool{s.poolAt(firstPool)}
		s.keepOnlyReservationOf(staticTwin)
	}
	if s.cell.act.prepare != nil {
		s.cell.act.prepare(s)
	}
	s.startServer()
	if s.scope.Paired {
		s.must(s.service.AwaitPair(s.t.Context()))
	}
}

func (c adminCell) leaseTimes() lab.Scope {
	switch {
	case !c.act.outlastsLease:
		return lab.Scope{LeaseTime: 12 * time.Hour, T1: earlyT1, T2: 10 * time.Hour}
	case c.server == lab.ServerDnsmasq:
		return lab.Scope{LeaseTime: 2 * time.Minute, T1: time.Minute, T2: 105 * time.Second}
	}
	return lab.Scope{LeaseTime: 40 * time.Second, T1: 15 * time.Second, T2: 32 * time.Second}
}

func (s *adminSide) poolAt(first byte) lab.Pool {
	return lab.Pool{First: s.Lab.Phys.Host(first), Last: s.Lab.Phys.Host(first + 39)}
}

func (s *adminSide) startServer()   { s.must(s.service.Start(s.t.Context(), 0, s.scope)) }
func (s *adminSide) stopServer()    { s.must(s.service.Stop(0)) }
func (s *adminSide) matchByMAC()    { s.scope.ByMAC = true }
func (s *adminSide) reserveForAll() { s.reserveFrom(firstReservations) }

// renewLate lets the migration and the restart come before any client has noticed the act.
func (s *adminSide) renewLate() { s.scope.T1 = s.scope.LeaseTime / 2 }

// edit restarts the server with a change. The clients are paused meanwhile, because one whose renewal is lost by chance
// would ask again hours after its twin.
func (s *adminSide) edit(change func()) {
	s.signalClients(syscall.SIGSTOP)
	time.Sleep(probeRound) // The server answers what is under way.
	s.stopServer()
	change()
	s.startServer()
	s.signalClients(syscall.SIGCONT)
}

func (s *adminSide) signalClients(signal syscall.Signal) {
	for _, h := range s.hosts {
		if h.client != nil && h.isOn() {
			s.must(h.client.Signal(signal))
		}
	}
}

// renewUdhcpc stands in for an early T1, which udhcpc ignores.
func (s *adminSide) renewUdhcpc() {
	for _, h := range s.hosts {
		if h.client != nil && h.client.Kind == lab.Udhcpc && h.isOn() {
			s.must(h.client.Signal(syscall.SIGUSR1))
		}
	}
}

// reserveFrom gives each host a reservation. The neighbor's is always the same.
func (s *adminSide) reserveFrom(first byte) {
	s.scope.Reservations = nil
	for i, h := range s.hosts {
		addr := s.Lab.Phys.Host(first + byte(i))
		if h.kind == neighborTwin {
			addr = s.Lab.Phys.Host(firstReservations + byte(i))
		}
		s.scope.Reservations = append(s.scope.Reservations, lab.Reservation{MAC: h.mac, Addr: addr})
	}
}

func (s *adminSide) keepOnlyReservationOf(kind string) {
	kept := s.hosts[slices.Index(twinKinds, kind)]
	s.scope.Reservations = []lab.Reservation{{MAC: kept.mac, Addr: kept.reservedAddr()}}
}

func (s *adminSide) addReservations()    { s.edit(s.reserveForAll) }
func (s *adminSide) changeReservations() { s.edit(func() { s.reserveFrom(otherReservations) }) }
func (s *adminSide) deleteReservations() { s.edit(func() { s.keepOnlyReservationOf(neighborTwin) }) }
func (s *adminSide) movePool()           { s.edit(func() { s.scope.Pools[0] = s.poolAt(otherPool) }) }

// reassignReservations gives each host the address that the one before it is using. The first gets a free address.
func (s *adminSide) reassignReservations() { s.edit(func() { s.reserveFrom(firstReservations - 1) }) }

// choosePoolsByClass leaves the pool to the guests, and gives clients without their vendor class another.
func (s *adminSide) choosePoolsByClass() {
	s.edit(func() {
		s.scope.VendorClass = guestVendorClass
		s.scope.Pools[0].ForClass = true
		s.scope.Pools = append(s.scope.Pools, s.poolAt(otherPool))
	})
}

// fillPool leaves only those addresses in the pool that are in use.
func (s *adminSide) fillPool() {
	s.edit(func() {
		s.scope.Pools = nil
		for _, h := range s.hosts {
			if addr := h.lastSeen().addr; addr.IsValid() && addr != h.reservedAddr() {
				s.scope.Pools = append(s.scope.Pools, lab.Pool{First: addr, Last: addr})
			}
		}
	})
}

// widenPool keeps a server that has forgotten a client from choosing its former address by chance, on one side only.
func (s *adminSide) widenPool() {
	if s.cell.hasPool {
		s.scope.Pools[0].First = s.Lab.Phys.Host(widenedPool)
	}
}

func (s *adminSide) loseLeases() {
	s.edit(func() {
		s.widenPool()
		s.must(s.service.LoseLeases(0))
	})
}

func (s *adminSide) deleteLeases() {
	s.edit(func() {
		s.widenPool()
		for _, h := range s.hosts {
			if h.kind != neighborTwin {
				s.must(s.service.DeleteLease(0, h.mac))
			}
		}
	})
}

// replaceServer starts a server that has another address and no leases.
func (s *adminSide) replaceServer() {
	s.stopServer()
	s.widenPool()
	s.must(s.service.Start(s.t.Context(), 1, s.scope))
}

func (s *adminSide) replaceAndRenumber() {
	s.reserveFrom(otherReservations)
	s.replaceServer()
}

// startPartner starts the secondary. Two dhcpd without a pool have no leases to share, and both answer.
func (s *adminSide) startPartner() {
	s.scope.Paired = s.cell.recordsLeases()
	s.must(s.service.Start(s.t.Context(), 1, s.scope))
}

// balanceLoad starts a secondary that serves half of the clients from half of the pool.
func (s *adminSide) balanceLoad() {
	s.scope.Balanced = true
	s.scope.Pools = s.splitPool(firstPool)
	s.matchByMAC()
	s.startPartner()
}

// failBack starts the primary again, and waits until the leases that its partner has granted would have expired.
func (s *adminSide) failBack() {
	s.startServer()
	s.must(s.service.AwaitPair(s.t.Context()))
	time.Sleep(s.scope.LeaseTime)
}
