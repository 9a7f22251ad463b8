// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnic

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Counterpart returns the NIC of the machine's former pod that p's interface ifname continues. That is the one with
// the same name, else the one at the same position that no other interface of p continues. An interface that
// asks for a MAC address continues only a NIC with that address.
func (p Pod) Counterpart(former Pod, ifname string, request podnet.Request) (NIC, bool) {
	candidates := slices.DeleteFunc(slices.Clone(former.NICs), func(nic NIC) bool {
		if nic.Entry.IPAMMode != podnet.IPAMTypeDHCP {
			return true
		}
		if (trunk.IsVLAN(ifname) || trunk.IsVLAN(nic.Interface)) && nic.Key != request.NADKey {
			return true // the VLANs of a trunk share a MAC address, and their names change with their order
		}
		return request.MAC != nil && !bytes.Equal(request.MAC, nic.Entry.MAC)
	})
	for _, nic := range candidates {
		if nic.Interface == ifname || p.presentName(nic.Interface) == ifname {
			return nic, true
		}
	}
	for _, nic := range candidates {
		if request.MAC != nil || nic.Key == request.NADKey && p.presentName(nic.Interface) == "" {
			return nic, true
		}
	}
	return NIC{}, false
}

// presentName returns p's name for an interface of a former pod; "" if p doesn't select it. A migration can turn
// net1 and net2 into hashes. KubeVirt doesn't count the elements of binding plugins, which name no interface.
func (p Pod) presentName(former string) string {
	renamed := ""
	ordinal := 0
	for _, s := range p.selections {
		if s.Interface == "" {
			continue
		}
		if s.Interface == former {
			return former
		}
		ordinal++
		if former == fmt.Sprint("net", ordinal) {
			renamed = s.Interface
		}
	}
	return renamed
}
