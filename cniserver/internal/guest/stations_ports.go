// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/stations"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// stationPorts holds the NICs that may have further stations, and watches each station's frames.
type stationPorts struct {
	// guests watches the NICs' own MAC addresses. watcher has a port for each station, with the key "ATTACHMENT MAC".
	guests, watcher *watcher.Watcher
	// queue holds the keys of the attachments that may have work to do. The Tracker runs it.
	queue workqueue.TypedDelayingInterface[string]
	now   func() time.Time
	log   *slog.Logger

	mu   sync.Mutex // taken after guestPorts.mu
	nics map[string]*stationNIC
}

// stationNIC is a NIC that may have stations, and whose guest runs here.
type stationNIC struct {
	*stations.NIC
	key, hostIfName string
	mayServeDHCP    bool
	// watched are the MAC addresses that have a port in the watcher.
	watched []string
	// migrated are the stations that have migrated here, until they are announced.
	migrated []state.Station
}

func newStationPorts(guests *watcher.Watcher, now func() time.Time, log *slog.Logger) *stationPorts {
	s := &stationPorts{guests: guests, queue: workqueue.NewTypedDelayingQueue[string](), now: now, log: log, nics: map[string]*stationNIC{}}
	s.watcher = watcher.New(watcher.Config{Report: s.onStationSeen, Now: now, Log: log})
	return s
}

// follow begins to follow the stations in an attachment's record. The NIC's own port must be watched already. If migrated
// is set, they are announced to the physical network.
func (s *stationPorts) follow(a state.Attachment, migrated bool) {
	s.forget(a.Key())
	if a.MaxStations() == 0 {
		return
	}
	nic := &stationNIC{NIC: stations.New(s.now(), a.MaxStations(), a.Stations), key: a.Key(), hostIfName: a.HostIfName, mayServeDHCP: a.Watched.AllowDHCPServer}
	if migrated {
		nic.migrated = a.Stations
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nics[nic.key] = nic
	s.watchOnly(nic, nic.MACs())
	s.queue.Add(nic.key)
}

// forget stops following the stations of an attachment.
func (s *stationPorts) forget(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if nic := s.nics[key]; nic != nil {
		s.watchOnly(nic, nil)
		delete(s.nics, key)
	}
}

// watchOnly gives the watcher a port for each of these stations, and for no other of the NIC. The caller holds mu. If a
// port can't be opened, the next call tries again.
func (s *stationPorts) watchOnly(nic *stationNIC, macs []string) {
	if slices.Equal(macs, nic.watched) {
		return
	}
	for _, mac := range nic.watched {
		if !slices.Contains(macs, mac) {
			s.watcher.Forget(nic.key + " " + mac)
		}
	}
	var watched []string
	var ignored []net.HardwareAddr
	for _, mac := range macs {
		hw, err := net.ParseMAC(mac)
		if err == nil && !slices.Contains(nic.watched, mac) {
			err = s.watcher.Watch(watcher.Port{Key: nic.key + " " + mac, Interface: nic.hostIfName, MAC: hw, IsStation: true})
		}
		if err != nil {
			s.log.Warn("can't watch a station behind a guest's NIC; its lease won't be noticed", "key", nic.key, "mac", mac, "err", err)
			continue
		}
		watched, ignored = append(watched, mac), append(ignored, hw)
	}
	nic.watched = watched
	s.guests.SetStations(nic.key, ignored)
}

// with calls do with an attachment's NIC and the time, and reports whether there is such a NIC.
func (s *stationPorts) with(key string, do func(nic *stationNIC, now time.Time)) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	nic := s.nics[key]
	if nic != nil {
		do(nic, s.now())
	}
	return nic != nil
}

// update is like with, and then queues the NIC.
func (s *stationPorts) update(key string, do func(nic *stationNIC, now time.Time)) bool {
	found := s.with(key, do)
	if found {
		s.queue.Add(key)
	}
	return found
}

// finish passes the result of some work to a NIC, unless a later ADD with the same key has replaced it.
func (s *stationPorts) finish(nic *stationNIC, do func(now time.Time)) {
	s.update(nic.key, func(current *stationNIC, now time.Time) {
		if current == nic {
			do(now)
		}
	})
}

// intercept handles what a NIC's own port has seen of other MAC addresses, and reports whether it has.
func (s *stationPorts) intercept(o watcher.Observation) bool {
	switch seen := o.Seen.(type) {
	case watcher.NewClient:
		return s.update(o.Key, func(nic *stationNIC, now time.Time) { nic.OnNewClient(now, seen.MAC.String()) })
	case watcher.ForeignMAC:
		return !podnet.IsVirtualMAC(seen.MAC) && s.update(o.Key, func(nic *stationNIC, now time.Time) { nic.OnForeignFrame(now, seen.MAC.String()) })
	case watcher.Gone:
		s.forget(o.Key)
	}
	return false
}

// onStationSeen is called with what the watcher sees of a station.
func (s *stationPorts) onStationSeen(o watcher.Observation) {
	key, mac, _ := strings.Cut(o.Key, " ")
	s.update(key, func(nic *stationNIC, now time.Time) {
		if _, serves := o.Seen.(watcher.ServerTraffic); !serves || !nic.mayServeDHCP {
			nic.OnSighting(now, mac, o.Seen)
		}
	})
}

// onEntry passes an attachment's entry in the pod's annotation to its NIC.
func (s *stationPorts) onEntry(key string, e podnet.Entry) {
	s.update(key, func(nic *stationNIC, now time.Time) { nic.OnEntry(now, e) })
}
