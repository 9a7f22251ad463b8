// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package podnic matches the entries of a pod's annotation with the pod's interfaces, and with the NICs of another
// pod of its virtual machine. A NAD key says only where an interface stood in the network selection at its ADD.
package podnic

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/networkstatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// NIC is an entry of a pod's annotation.
type NIC struct {
	Key string
	// Interface is empty if nothing tells it.
	Interface string
	// Entry is the zero value if it can't be read.
	Entry podnet.Entry
}

// Pod is what a pod's annotations say about its interfaces.
type Pod struct {
	NICs       []NIC
	selections []podnet.Selection
	// attachedAs maps the NAD key of a selection's element to the interface whose ADD has used that element.
	attachedAs map[string]string
	reported   []networkStatus
}

type networkStatus struct {
	Interface string `json:"interface"`
	MAC       string `json:"mac"`
}

// Of reads a pod. An unreadable annotation counts as empty: Multus or the controller reports it.
func Of(pod *corev1.Pod, annotation podnet.AnnotationKey) Pod {
	var p Pod
	p.selections, _ = podnet.ParseSelections(pod.Annotations[podnet.SelectionAnnotation], pod.Namespace)
	p.selections = append(p.selections, trunk.Selections(pod.Annotations, pod.Namespace)...)
	_ = json.Unmarshal([]byte(pod.Annotations[networkstatus.Annotation]), &p.reported)
	networks, _ := annotation.Networks(pod)
	keys := networks.Keys()
	slices.SortStableFunc(keys, func(a, b string) int { return cmp.Compare(len(a), len(b)) }) // ns/lan/2 before ns/lan/10
	for _, key := range keys {
		e, _, _ := networks.Entry(key)
		p.NICs = append(p.NICs, NIC{Key: key, Interface: cmp.Or(e.NIC.Interface, p.reportedInterface(e.MAC)), Entry: e})
	}
	p.attachedAs = p.findAttached()
	for _, nic := range p.NICs {
		if nic.Interface == "" {
			p.nameBySelection(podnet.NADName(nic.Key))
		}
	}
	return p
}

// findAttached returns the value of attachedAs. It differs from the elements' positions if Multus has defaultNetworks.
func (p Pod) findAttached() map[string]string {
	if !slices.ContainsFunc(p.selections, func(s podnet.Selection) bool { return s.Interface == "" }) {
		return nil
	}
	attachedAs := map[string]string{}
	for _, nic := range p.NICs {
		if request, err := podnet.FindRequest(p.selections, podnet.NADName(nic.Key), nic.Interface); err == nil {
			attachedAs[request.NADKey] = nic.Interface
		}
	}
	return attachedAs
}

// reportedInterface returns the only interface that Multus reports with a MAC address, or "".
func (p Pod) reportedInterface(mac net.HardwareAddr) string {
	var names []string
	for _, status := range p.reported {
		if mac != nil && status.MAC == mac.String() {
			names = append(names, status.Interface)
		}
	}
	if len(names) != 1 {
		return ""
	}
	return names[0]
}

// ReportedMAC returns the MAC address that Multus reports for an interface of any plugin, or nil.
func (p Pod) ReportedMAC(ifname string) net.HardwareAddr {
	for _, status := range p.reported {
		if mac, err := podnet.ParseMAC(status.MAC); err == nil && status.Interface == ifname {
			return mac
		}
	}
	return nil
}

// Reports reports whether Multus has attached, with any plugin, an interface with this name or MAC address. mac may be nil.
func (p Pod) Reports(ifname string, mac net.HardwareAddr) bool {
	return slices.ContainsFunc(p.reported, func(status networkStatus) bool {
		reported, err := podnet.ParseMAC(status.MAC)
		return status.Interface == ifname || err == nil && bytes.Equal(reported, mac)
	})
}

// nameBySelection names the nameless NICs on a NAD in the order of the selection, if that has as many left.
func (p Pod) nameBySelection(nad string) {
	var names []string
	for i, s := range p.selections {
		if podnet.NADName(s.NADKey) == nad && !p.has(p.interfaceAt(i)) {
			names = append(names, p.interfaceAt(i))
		}
	}
	var nameless []*NIC
	for i, nic := range p.NICs {
		if podnet.NADName(nic.Key) == nad && nic.Interface == "" {
			nameless = append(nameless, &p.NICs[i])
		}
	}
	if len(names) != len(nameless) {
		return
	}
	for i, nic := range nameless {
		nic.Interface = names[i]
	}
}

// interfaceAt returns the name that Multus gives to the interface of the selection's i-th element.
func (p Pod) interfaceAt(i int) string {
	return cmp.Or(p.selections[i].Interface, p.attachedAs[p.selections[i].NADKey], fmt.Sprint("net", i+1))
}

func (p Pod) has(ifname string) bool {
	return slices.ContainsFunc(p.NICs, func(nic NIC) bool { return nic.Interface == ifname })
}

// Selections returns the pod's network selection. Each element has the NAD key of its entry, or else a free one.
func (p Pod) Selections() []podnet.Selection {
	taken := map[string]bool{}
	keys := map[string]string{} // by interface
	for _, nic := range p.NICs {
		taken[nic.Key] = nic.Interface != ""
		keys[nic.Interface] = nic.Key
	}
	var selections []podnet.Selection
	for i, s := range p.selections {
		for n := 0; taken[s.NADKey]; n++ {
			s.NADKey = podnet.NADKey(podnet.NADName(s.NADKey), n)
		}
		s.NADKey = cmp.Or(keys[p.interfaceAt(i)], s.NADKey)
		taken[s.NADKey] = true
		selections = append(selections, s)
	}
	return selections
}

// SelectedInterface returns the interface that the selection names for a NAD key of Selections; "" if it names none.
func (p Pod) SelectedInterface(nadKey string) string {
	for _, s := range p.Selections() {
		if s.NADKey == nadKey {
			return s.Interface
		}
	}
	return ""
}

// UsesMAC reports whether the pod's selection asks for a MAC address, or an entry but that of exceptKey has it.
func (p Pod) UsesMAC(mac net.HardwareAddr, exceptKey string) bool {
	for _, s := range p.selections {
		if asked, err := podnet.ParseMAC(s.MAC); err == nil && bytes.Equal(asked, mac) {
			return true
		}
	}
	return slices.ContainsFunc(p.NICs, func(nic NIC) bool {
		return nic.Key != exceptKey && !trunk.IsVLAN(nic.Interface) && bytes.Equal(nic.Entry.MAC, mac)
	})
}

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
