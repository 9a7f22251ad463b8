// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	kjson "sigs.k8s.io/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonerr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/privileges"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Object is what a NetworkGrant says by itself.
type Object struct {
	// Item names no namespace if there is a Selector. WithNamespaces adds them.
	Item
	Selector labels.Selector
	// NAD is the "namespace/name" of a NAD that should define the network, or "".
	NAD      string
	Standing Standing
	// Mode is the port security of the spec, and RecordedMode that of the last spec that has been in effect. Each may be "".
	Mode, RecordedMode v1alpha1.PortSecurityMode
	// isNew means that the spec is known never to have been edited.
	isNew bool
	// namesNetwork means that the spec has the network's name, which otherwise is taken from the NAD's own.
	namesNetwork bool
	// confirmedNAD is the NAD that has been found to define the network, or "".
	confirmedNAD string
}

// ParseObject reads a NetworkGrant. It repeats the CRD's checks, which a directory of objects doesn't make.
func ParseObject(from *unstructured.Unstructured) Object {
	spec, decodeErr := decodeSpec(from)
	spec, limitErr := withinLimits(spec)
	network, networkErr := networkName(spec.Network)
	selector, selectorErr := namespaceSelector(spec)
	ranges, rangesErr := rangesOf(spec)
	rules, rulesErr := rulesOf(spec, ranges)
	audited, auditErr := auditedPods(spec)
	it := Item{Origin: v1alpha1.NetworkGrantKind + " " + from.GetName(), Network: network, AuditedPods: audited}
	it.Err = cmp.Or(decodeErr, limitErr, networkErr, selectorErr, auditErr, rangesErr, rulesErr)
	if it.Err == nil {
		it.Ranges, it.Appliances = ranges, rules
	} else {
		it.salvageSpec(spec)
		it.unbounded = it.unbounded || limitErr != nil
	}
	o := Object{Item: it.WithNamespaces(spec.Namespaces), Selector: selector, NAD: spec.Network.NetworkAttachmentDefinition, namesNetwork: spec.Network.Name != ""}
	o.Mode = spec.PortSecurity
	o.isNew = from.GetGeneration() == 1
	o.readStatus(from)
	return o
}

// withinLimits returns a spec without the ranges and subnets past their limits, and an error if it had any. Even a void grant
// compares these with each other, and with those of other grants.
func withinLimits(spec v1alpha1.NetworkGrantSpec) (v1alpha1.NetworkGrantSpec, error) {
	err := cmp.Or(
		limit.Check("spec.ranges", len(spec.Ranges), "ranges", limit.GrantRanges),
		limit.Check("spec.subnets", len(spec.Subnets), "subnets", limit.GrantSubnets),
	)
	spec.Ranges = spec.Ranges[:min(len(spec.Ranges), limit.GrantRanges)]
	spec.Subnets = spec.Subnets[:min(len(spec.Subnets), limit.GrantSubnets)]
	return spec, err
}

func (it *Item) salvageSpec(spec v1alpha1.NetworkGrantSpec) {
	it.unbounded = spec.Adoption != nil && len(spec.Ranges) == 0
	for _, r := range spec.Ranges {
		it.salvageRange(writtenRange(r))
		// The mistake may be in the name of the role Gateway, so any role keeps an adopted gateway reserved.
		if spec.Privileges != nil && len(spec.Privileges.Roles) > 0 && r.Gateway != "" && r.Gateway != r.Addresses {
			it.salvageRange(written{addresses: r.Gateway, subnet: string(r.Subnet)})
		}
	}
	for _, subnet := range spec.Subnets {
		it.salvageSubnet(string(subnet))
	}
}

// decodeSpec returns the readable fields even after an error.
func decodeSpec(from *unstructured.Unstructured) (spec v1alpha1.NetworkGrantSpec, err error) {
	data, _ := json.Marshal(from.Object["spec"]) // it was read from JSON
	unknown, err := kjson.UnmarshalStrict(data, &spec)
	if err := cmp.Or(append(unknown, err)...); err != nil {
		return spec, fmt.Errorf("spec: %w", jsonerr.Explain(data, err))
	}
	return spec, nil
}

// networkName returns the name of a network. It reads no NAD, so that a NAD's owner can't move the grant.
func networkName(ref v1alpha1.NetworkReference) (string, error) {
	nad := ref.NetworkAttachmentDefinition
	_, nadName, _ := strings.Cut(nad, "/")
	name := cmp.Or(ref.Name, nadName)
	switch {
	case nad != "" && nadName == "":
		return name, invalid("spec.network.networkAttachmentDefinition", nad, "must be NAMESPACE/NAME")
	case strings.Contains(ref.Name, "/"):
		return "", invalid("spec.network.name", ref.Name, "must be the name in the NAD's configuration, not the NAD's own")
	case (name == "") == (ref.ClusterUserDefinedNetwork == ""):
		return "", errors.New("spec.network: set either clusterUserDefinedNetwork, or networkAttachmentDefinition, name or both")
	}
	return cmp.Or(name, podnet.ClusterNetworkName(ref.ClusterUserDefinedNetwork)), nil
}

// namespaceSelector checks to whom a grant goes. It returns nil if the grant names its namespaces.
func namespaceSelector(spec v1alpha1.NetworkGrantSpec) (labels.Selector, error) {
	if (len(spec.Namespaces) == 0) == (spec.NamespaceSelector == nil) {
		return nil, errors.New("spec: set either namespaces or namespaceSelector")
	}
	if spec.NamespaceSelector == nil {
		return nil, below("spec", written{namespaces: spec.Namespaces}.checkNamespaces())
	}
	selector, err := limit.Selector("spec.namespaceSelector", spec.NamespaceSelector)
	if err != nil {
		return nil, err
	}
	if selector.Empty() {
		return nil, errors.New("spec.namespaceSelector: must not be empty; for all namespaces, use matchExpressions: [{key: kubernetes.io/metadata.name, operator: Exists}]")
	}
	return selector, nil
}

// below puts a path before an error that begins with a field's name. It returns nil for nil.
func below(path string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s.%w", path, err)
}

func writtenRange(r v1alpha1.AddressRange) written {
	return written{addresses: r.Addresses, subnet: string(r.Subnet), gateway: r.Gateway, dns: r.DNS}
}

func rangesOf(spec v1alpha1.NetworkGrantSpec) (Ranges, error) {
	adoption, err := adoptionOf(spec)
	if err != nil {
		return nil, err
	}
	var ranges Ranges
	var mistakes limit.Mistakes
	for i, from := range spec.Ranges {
		r, err := rangeOf(from, ranges)
		mistakes.Add(below(fmt.Sprintf("spec.ranges[%d]", i), err))
		if err == nil {
			r.Adoption = adoption
			ranges = append(ranges, r)
		}
	}
	if err := mistakes.Err(); err != nil {
		return nil, err
	}
	if grantsGatewayRole(spec) {
		return withGatewayRanges(ranges)
	}
	return ranges, nil
}

// rangeOf reads one range of a grant, which must agree with the earlier ones.
func rangeOf(from v1alpha1.AddressRange, earlier Ranges) (Range, error) {
	if _, _, err := parseAddresses(from.Addresses); err != nil {
		return Range{}, invalid("addresses", from.Addresses, err.Error())
	}
	r, err := writtenRange(from).parse()
	if err == nil && slices.ContainsFunc(earlier, r.contradicts) {
		err = invalid("addresses", from.Addresses, "overlaps an earlier range, which has another subnet or gateway")
	}
	return r, err
}

func adoptionOf(spec v1alpha1.NetworkGrantSpec) (*Adoption, error) {
	from := spec.Adoption
	if from == nil {
		return nil, nil
	}
	if len(spec.Ranges) == 0 {
		return nil, errors.New("spec: adoption needs ranges")
	}
	adoption, err := writtenAdoption{
		adopt:        from.Enabled,
		perNIC:       nilIfZero(int(from.AddressesPerNIC)),
		perNamespace: nilIfZero(int(from.AddressesPerNamespace)),
		keepFor:      nilIfZero(from.KeepFor),
	}.parse()
	return adoption, below("spec.adoption", err)
}

func nilIfZero[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return &value
}

// rulesOf returns a rule for each of a grant's further subnets, and those that have its privileges.
func rulesOf(spec v1alpha1.NetworkGrantSpec, ranges Ranges) (Appliances, error) {
	var rules Appliances
	var mistakes limit.Mistakes
	for i, text := range spec.Subnets {
		subnet, err := written{subnet: string(text)}.parseWithoutRange()
		if err != nil {
			mistakes.Add(fmt.Errorf("spec.subnets[%d]: %w", i, err))
		}
		rules = append(rules, ApplianceRule{Subnet: subnet})
	}
	if err := mistakes.Err(); err != nil {
		return nil, err
	}
	granted, err := privilegesOf(spec, rules.subnets(ranges))
	switch {
	case err != nil:
		return nil, below("spec.privileges", err)
	case granted.IsEmpty() && len(ranges) == 0 && spec.PortSecurity == "":
		return nil, errors.New("spec: set ranges or privileges, or portSecurity")
	case granted.IsEmpty():
		return rules, nil
	case len(ranges) == 0:
		return append(rules, ApplianceRule{Privileges: granted}), nil
	}
	for _, r := range ranges {
		rules = append(rules, ApplianceRule{Privileges: granted, Range: &r})
	}
	return rules, nil
}

// privilegesOf returns the privileges of a grant that names these subnets.
func privilegesOf(spec v1alpha1.NetworkGrantSpec, subnets []netip.Prefix) (podnet.Privileges, error) {
	from := cmp.Or(spec.Privileges, &v1alpha1.Privileges{})
	granted, err := privileges.NewWritten(from.RoutedPrefixes, from.VirtualMACs, from.Roles, int(from.Stations)).Parse()
	if err != nil {
		return granted, err
	}
	if len(granted.VirtualMACs) > 0 && len(spec.Namespaces) != 1 {
		return granted, errors.New("virtualMACs needs exactly one name in namespaces")
	}
	for _, p := range granted.RoutedPrefixes {
		if !slices.ContainsFunc(subnets, func(subnet netip.Prefix) bool { return subnet.Addr().Is4() == p.Addr().Is4() }) {
			return granted, invalid("routedPrefixes", p.String(), "needs the network's own subnet of the same family, in subnets or ranges")
		}
		if podnet.PrefixesCover(subnets, p) {
			return granted, invalid("routedPrefixes", p.String(), "is inside the network's own subnet: use virtual IPs for addresses on the link")
		}
	}
	return granted, nil
}

// The status of a NetworkGrant is the record of what has been in effect. All zones read the same one, also after a restart.
// It only decides whether a spec applies, and never adds to it: every zone can write a status, but none can write a spec.

// Standing says whether a grant has been in effect on its network. In a conflict, the lower value takes precedence.
type Standing uint8

const (
	// InEffect means that the present spec has been in effect.
	InEffect Standing = iota
	// Edited means that the previous spec has been in effect.
	Edited
	// Unproven means that the grant is new to the network, or has been void.
	Unproven
)

// readStatus sets the fields of an Object that come from its status.
func (o *Object) readStatus(from *unstructured.Unstructured) {
	o.Standing = Unproven
	var status v1alpha1.NetworkGrantStatus
	fields, _ := from.Object["status"].(map[string]any)
	err := runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &status)
	if err != nil || status.Network != o.Network {
		return
	}
	o.confirmedNAD = status.NetworkAttachmentDefinition
	o.RecordedMode = status.PortSecurity
	ready := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady)
	if ready == nil || ready.Status != metav1.ConditionTrue {
		return
	}
	o.Standing = Edited
	if ready.ObservedGeneration == from.GetGeneration() {
		o.Standing = InEffect
	}
	for _, text := range status.Reserved {
		if a, err := netip.ParseAddr(text); err == nil {
			o.reserved = append(o.reserved, a)
		}
	}
}

// ConfirmedNAD returns the NAD that a grant names if that defines the grant's network or has done so, and "" otherwise.
// defined is the network that the NAD defines now, or "" for none.
func (o Object) ConfirmedNAD(defined string) string {
	if defined == o.Network || o.confirmedNAD == o.NAD {
		return o.NAD
	}
	return ""
}

// MeansNetwork reports whether a grant is meant for Network, and not for another one that its NAD defines or will define.
// Once that is settled, no change of the NAD undoes it, or the NAD's owner could switch the grant off for other tenants.
func (o Object) MeansNetwork(defined string) bool {
	if o.NAD == "" || o.ConfirmedNAD(defined) != "" {
		return true
	}
	// Version 0.5.0 recorded no NAD, and the CRD of that version drops the record.
	wasAccepted := o.Standing != Unproven && o.confirmedNAD == ""
	if defined == "" {
		return o.namesNetwork || wasAccepted
	}
	return o.namesNetwork && wasAccepted
}

// ReservedBy returns the sorted addresses of the ranges that only the other ranges keep from workloads, such as their gateways.
func (all Ranges) ReservedBy(others Ranges) (reserved []netip.Addr) {
	for _, r := range others {
		for _, a := range r.reserved() {
			if all.Contains(a) && !all.hasRole(a) {
				reserved = append(reserved, a)
			}
		}
	}
	slices.SortFunc(reserved, netip.Addr.Compare)
	return slices.Compact(reserved)
}

// Spec returns the spec of a NetworkGrant that is equal to a valid item of the annotation or the flag.
func (it Item) Spec(network v1alpha1.NetworkReference) v1alpha1.NetworkGrantSpec {
	spec := v1alpha1.NetworkGrantSpec{Network: network, Namespaces: slices.Compact(slices.Sorted(slices.Values(it.Namespaces)))}
	for _, r := range it.Ranges { // at most one
		converted := v1alpha1.AddressRange{Addresses: r.String(), Subnet: v1alpha1.Subnet(r.Subnet.String()), DNS: podnet.Texts(r.DNS)}
		if r.Gateway.IsValid() {
			converted.Gateway = r.Gateway.String()
		}
		spec.Ranges = append(spec.Ranges, converted)
		spec.Adoption = r.Adoption.spec()
	}
	for _, rule := range it.Appliances { // at most one
		spec.Privileges = &v1alpha1.Privileges{RoutedPrefixes: podnet.Texts(rule.RoutedPrefixes), VirtualMACs: rule.VirtualMACs, Stations: int32(rule.Stations)}
		if rule.Range == nil && rule.Subnet.IsValid() {
			spec.Subnets = append(spec.Subnets, v1alpha1.Subnet(rule.Subnet.String()))
		}
	}
	return spec
}

// spec returns nil for nil.
func (a *Adoption) spec() *v1alpha1.Adoption {
	if a == nil {
		return nil
	}
	keepFor := a.KeepFor.String()
	if a.KeepFor%day == 0 {
		keepFor = fmt.Sprintf("%dd", a.KeepFor/day)
	}
	return &v1alpha1.Adoption{Enabled: true, AddressesPerNIC: int32(a.PerNIC), AddressesPerNamespace: int32(min(a.PerNamespace, math.MaxInt32)), KeepFor: keepFor}
}
