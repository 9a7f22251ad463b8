// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package trunk reads the annotation by which a virtual machine (VM) asks for tagged VLANs on its NICs.
//
// Each VLAN is an ordinary attachment that Multus doesn't know. The name of its interface says which NIC it belongs to, so
// nothing else has to be stored.
package trunk

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
	kjson "sigs.k8s.io/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Annotation maps the names of a VM's NICs to lists of NADs, as in {"lan": ["dmz", "shared/db"]}.
const Annotation = "ovn-dhcp-ipam/trunks"

// MaxVLANs is the most tagged VLANs that a VM can have on all of its NICs together.
const MaxVLANs = limit.TrunkVLANs

// KubeVirt names a pod's interface by this prefix, and by the beginning of the SHA-256 of the NIC's name.
const (
	parentPrefix = "pod"
	hashLength   = 11
)

var vlanInterface = regexp.MustCompile(`^[0-9a-f]{11}-t[0-9]{2}$`)

// IsVLAN reports whether a pod's interface is that of a tagged VLAN.
func IsVLAN(ifname string) bool { return vlanInterface.MatchString(ifname) }

// ParentOf returns the interface of the NIC that carries a VLAN, or "" if ifname is not that of a VLAN.
func ParentOf(ifname string) string {
	if !IsVLAN(ifname) {
		return ""
	}
	return parentPrefix + ifname[:hashLength]
}

// VLAN is a tagged VLAN that a VM asks for.
type VLAN struct {
	podnet.Selection
	// NIC is the name in the VM's specification.
	NIC string
}

// Parse returns the VLANs in a pod's annotations. Like a network selection, they are only a request: the ADD decides whether the
// pod may use the NADs of other namespaces (package sharing).
func Parse(annotations map[string]string, namespace string) ([]VLAN, error) {
	value := strings.TrimSpace(annotations[Annotation])
	if value == "" {
		return nil, nil
	}
	var byNIC map[string][]string
	duplicates, err := kjson.UnmarshalStrict([]byte(value), &byNIC, kjson.DisallowDuplicateFields)
	if err != nil || len(duplicates) > 0 {
		return nil, fmt.Errorf(`annotation %s: invalid value %.200q: must be a JSON object with one list of NetworkAttachmentDefinitions' names for each NIC, such as {"lan": ["dmz", "db"]}`, Annotation, value)
	}
	if err := limit.Check("annotation "+Annotation, len(byNIC), "NICs", limit.Attachments); err != nil {
		return nil, err
	}
	var vlans []VLAN
	for _, nic := range slices.Sorted(maps.Keys(byNIC)) {
		hash := fmt.Sprintf("%x", sha256.Sum256([]byte(nic)))[:hashLength]
		for i, name := range byNIC[nic] {
			selection := selectionOf(name, namespace)
			if err := checkNext(vlans, selection, namespace); err != nil {
				return nil, fmt.Errorf("annotation %s: NIC %.100q: invalid value %.200q: %w", Annotation, nic, name, err)
			}
			selection.Interface = fmt.Sprintf("%s-t%02d", hash, i)
			vlans = append(vlans, VLAN{selection, nic})
		}
	}
	return vlans, nil
}

// selectionOf reads NAME or NAMESPACE/NAME.
func selectionOf(written, podNamespace string) podnet.Selection {
	namespace, name, isQualified := strings.Cut(written, "/")
	if !isQualified {
		namespace = podNamespace
		name = written
	}
	return podnet.Selection{Namespace: namespace, Name: name, NADKey: namespace + "/" + name}
}

// checkNext returns an error if a NAD can't be added to a VM's VLANs.
func checkNext(vlans []VLAN, next podnet.Selection, podNamespace string) error {
	switch {
	case len(validation.IsDNS1123Subdomain(next.Name)) > 0, next.Namespace != podNamespace && !isNamespace(next.Namespace):
		return errors.New("must be the NAME or NAMESPACE/NAME of a NetworkAttachmentDefinition")
	case slices.ContainsFunc(vlans, func(v VLAN) bool { return v.NADKey == next.NADKey }):
		return errors.New("it is listed twice")
	case len(vlans) == MaxVLANs:
		return fmt.Errorf("a VM can have at most %d tagged VLANs", MaxVLANs)
	}
	return nil
}

// Selections returns the VLANs of the NICs that a pod selects, as further elements of its network selection. It ignores an
// invalid annotation, which the ADD reports.
func Selections(annotations map[string]string, namespace string) (further []podnet.Selection) {
	vlans, _ := Parse(annotations, namespace)
	if len(vlans) == 0 {
		return nil
	}
	selected, _ := podnet.ParseSelections(annotations[podnet.SelectionAnnotation], namespace)
	for _, v := range vlans {
		if v.HasNICIn(selected) && !v.IsNADIn(selected) {
			further = append(further, v.Selection)
		}
	}
	return further
}

// HasNICIn reports whether a network selection has the VLAN's NIC.
func (v VLAN) HasNICIn(selected []podnet.Selection) bool {
	return slices.ContainsFunc(selected, func(s podnet.Selection) bool { return s.Interface == ParentOf(v.Interface) })
}

// IsNADIn reports whether a network selection attaches the VLAN's NAD directly.
func (v VLAN) IsNADIn(selected []podnet.Selection) bool {
	return slices.ContainsFunc(selected, func(s podnet.Selection) bool { return s.NADKey == v.NADKey })
}

func isNamespace(name string) bool { return len(validation.IsDNS1123Label(name)) == 0 }
