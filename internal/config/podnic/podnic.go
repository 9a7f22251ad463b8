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
	reported := p.reportedInterfaces()
	for _, key := range keys {
		e, _, _ := networks.Entry(key)
		p.NICs = append(p.NICs, NIC{Key: key, Interface: cmp.Or(e.NIC.Interface, reported[e.MAC.String()]), Entry: e})
	}
	p.attachedAs = p.findAttached()
	p.nameBySelection()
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

// reportedInterfaces maps a MAC address to the only interface that Multus reports with it, or to "" if there are several.
func (p Pod) reportedInterfaces() map[string]string {
	byMAC := map[string]string{}
	for _, status := range p.reported {
		if _, isShared := byMAC[status.MAC]; isShared || status.MAC == "" {
			status.Interface = ""
		}
		byMAC[status.MAC] = status.Interface
	}
	return byMAC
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

// nameBySelection names the nameless NICs on each NAD in the order of the selection, if that has as many left.
func (p Pod) nameBySelection() {
	var nads []string
	nameless := map[string][]*NIC{} // by NAD
	isTaken := map[string]bool{}    // by interface
	for i, nic := range p.NICs {
		isTaken[nic.Interface] = true
		if nad := podnet.NADName(nic.Key); nic.Interface == "" {
			nads = append(nads, nad)
			nameless[nad] = append(nameless[nad], &p.NICs[i])
		}
	}
	selected := map[string][]string{} // the interfaces, by NAD
	for i, s := range p.selections {
		if nad := podnet.NADName(s.NADKey); nameless[nad] != nil {
			selected[nad] = append(selected[nad], p.interfaceAt(i))
		}
	}
	for _, nad := range nads {
		names := slices.DeleteFunc(selected[nad], func(name string) bool { return isTaken[name] })
		delete(selected, nad)
		if len(names) != len(nameless[nad]) {
			continue
		}
		for i, nic := range nameless[nad] {
			nic.Interface = names[i]
			isTaken[nic.Interface] = true
		}
	}
}

// interfaceAt returns the name that Multus gives to the interface of the selection's i-th element.
func (p Pod) interfaceAt(i int) string {
	return cmp.Or(p.selections[i].Interface, p.attachedAs[p.selections[i].NADKey], fmt.Sprint("net", i+1))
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
	firstFree := map[string]int{} // by NAD; all lower numbers are taken
	for i, s := range p.selections {
		if nad := podnet.NADName(s.NADKey); taken[s.NADKey] {
			for taken[podnet.NADKey(nad, firstFree[nad])] {
				firstFree[nad]++
			}
			s.NADKey = podnet.NADKey(nad, firstFree[nad])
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
