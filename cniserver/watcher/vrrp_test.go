// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"net"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// advertisement returns a frame for VRRP's multicast group.
func advertisement(source net.HardwareAddr) []byte {
	return append([]byte{1, 0, 0x5e, 0, 0, 18}, etherFrame(source, unix.ETH_P_IP, make([]byte, 40))[6:]...)
}

// TestVirtualMAC follows VRRP's advertisements from the filter of a plain pod's port to the Event.
func TestVirtualMAC(t *testing.T) {
	virtual := net.HardwareAddr{0, 0, 0x5e, 0, 1, 51}
	for _, c := range []struct {
		name        string
		own, source net.HardwareAddr
		told        bool
	}{
		{"IPv4", guestMAC(), virtual, true},
		{"IPv6", guestMAC(), net.HardwareAddr{0, 0, 0x5e, 0, 2, 255}, true},
		{"another address of IANA", guestMAC(), net.HardwareAddr{0, 0, 0x5e, 0, 3, 51}, false},
		{"another vendor", guestMAC(), net.HardwareAddr{0, 0, 0x5f, 0, 1, 51}, false},
		{"the port's own address", guestMAC(), guestMAC(), false},
		{"a port that was given a virtual one", virtual, virtual, false},
	} {
		frame := advertisement(c.source)
		vm, err := bpf.NewVM(filterFromGuest(Port{MAC: c.own}, virtualMACs))
		if err != nil {
			t.Fatal(err)
		}
		if kept, err := vm.Run(frame); err != nil || kept > 0 != c.told {
			t.Errorf("%s: the filter keeps %d bytes, error %v", c.name, kept, err)
		}
		l := frameInterpreter{mac: c.own}
		if got := l.classify(frame, false); got == virtualMACs != c.told {
			t.Errorf("%s: the class is %v", c.name, got)
		}
		_, effects := NewState(start()).Next(start(), l.interpretFrame(start(), frame, false))
		told := slices.ContainsFunc(effects.Events, func(e Event) bool {
			return e.Reason == ReasonVirtualMAC && strings.Contains(e.Message, c.source.String()) && strings.Contains(e.Message, "use_vmac")
		})
		if told != c.told {
			t.Errorf("%s: Events %v", c.name, effects.Events)
		}
	}
}

func TestARPWithVirtualMACInside(t *testing.T) {
	granted, other := net.HardwareAddr{0, 0, 0x5e, 0, 1, 51}, net.HardwareAddr{0, 0, 0x5e, 0, 1, 52}
	for want, sender := range map[string]net.HardwareAddr{"OVN before 26.03": granted, "drops the frames from 00:00:5e:00:01:34": other} {
		reply := slices.Concat([]byte{0, 1, 8, 0, 6, 4, 0, 2}, sender, []byte{192, 0, 2, 30}, make([]byte, 10))
		l := frameInterpreter{mac: guestMAC(), further: []net.HardwareAddr{granted}}
		_, effects := NewState(start()).Next(start(), l.interpretFrame(start(), etherFrame(guestMAC(), unix.ETH_P_ARP, reply), false))
		if len(effects.Events) != 1 || effects.Events[0].Reason != ReasonVirtualMAC || !strings.Contains(effects.Events[0].Message, want) {
			t.Errorf("ARP with %s gives the Events %v, want one with %q", sender, effects.Events, want)
		}
	}
}
