// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"

// This file converts between the rows of rows.go and the generated models. Both share their maps
// and slices. A record takes care of what all tables have: the UUID and external_ids.

func (r *Switch) header() header {
	return header{name: r.Name, uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs}
}

func (r *Switch) toModel(ids map[string]string) rowModel {
	return &nb.LogicalSwitch{Name: r.Name, OtherConfig: r.OtherConfig, ExternalIDs: ids}
}

func switchFromModel(m *nb.LogicalSwitch) Switch {
	return Switch{Name: m.Name, OtherConfig: m.OtherConfig}
}

func (r *Port) header() header {
	return header{name: r.Name, uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs, parentName: &r.Switch}
}

func (r *Port) toModel(ids map[string]string) rowModel {
	return &nb.PeeredSwitchPort{
		Name:          r.Name,
		Type:          r.Type,
		Addresses:     r.Addresses,
		PortSecurity:  r.PortSecurity,
		Options:       r.Options,
		Tag:           optional(r.Tag),
		TagRequest:    optional(r.TagRequest),
		Dhcpv4Options: optional(r.DHCPv4Options),
		Enabled:       r.Enabled,
		Up:            optional(r.Up),
		Peer:          optional(r.Peer),
		ExternalIDs:   ids,
	}
}

func portFromModel(m *nb.PeeredSwitchPort) Port {
	return Port{
		Name:          m.Name,
		Type:          m.Type,
		Addresses:     m.Addresses,
		PortSecurity:  m.PortSecurity,
		Options:       m.Options,
		Tag:           valueOf(m.Tag),
		TagRequest:    valueOf(m.TagRequest),
		DHCPv4Options: valueOf(m.Dhcpv4Options),
		Enabled:       m.Enabled,
		Up:            valueOf(m.Up),
		Peer:          valueOf(m.Peer),
	}
}

func (r *PortGroup) header() header {
	return header{name: r.Name, uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs, members: &r.Ports}
}

func (r *PortGroup) toModel(ids map[string]string) rowModel {
	return &nb.PortGroup{Name: r.Name, ExternalIDs: ids}
}

func portGroupFromModel(m *nb.PortGroup) PortGroup {
	return PortGroup{Name: m.Name}
}

func (r *AddressSet) header() header {
	return header{name: r.Name, uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs, members: &r.Addresses}
}

func (r *AddressSet) toModel(ids map[string]string) rowModel {
	return &nb.AddressSet{Name: r.Name, ExternalIDs: ids}
}

func addressSetFromModel(m *nb.AddressSet) AddressSet {
	return AddressSet{Name: m.Name}
}

func (r *ACL) header() header {
	return header{name: idOf(r.ExternalIDs), uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs, parentName: &r.On}
}

func (r *ACL) toModel(ids map[string]string) rowModel {
	return &nb.TieredACL{
		Name:        optional(r.Name),
		Direction:   r.Direction,
		Priority:    r.Priority,
		Match:       r.Match,
		Tier:        r.Tier,
		Action:      r.Action,
		Options:     r.Options,
		Log:         r.Log,
		Label:       r.Label,
		Severity:    optional(r.Severity),
		Meter:       optional(r.Meter),
		ExternalIDs: ids,
	}
}

func aclFromModel(m *nb.TieredACL) ACL {
	acl := ACL{
		Name:      valueOf(m.Name),
		Direction: m.Direction,
		Priority:  m.Priority,
		Match:     m.Match,
		Tier:      m.Tier,
		Action:    m.Action,
		Options:   m.Options,
		Log:       m.Log,
		Label:     m.Label,
	}
	if m.Log { // OVN-Kubernetes names its meter in all ACLs, which is no reason to rewrite them
		acl.Severity = valueOf(m.Severity)
		acl.Meter = valueOf(m.Meter)
	}
	return acl
}

func (r *QoS) header() header {
	return header{name: idOf(r.ExternalIDs), uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs, parentName: &r.Switch}
}

func (r *QoS) toModel(ids map[string]string) rowModel {
	return &nb.QoS{
		Direction:   r.Direction,
		Priority:    r.Priority,
		Match:       r.Match,
		Action:      r.Action,
		Bandwidth:   r.Bandwidth,
		ExternalIDs: ids,
	}
}

func qosFromModel(m *nb.QoS) QoS {
	return QoS{
		Direction: m.Direction,
		Priority:  m.Priority,
		Match:     m.Match,
		Action:    m.Action,
		Bandwidth: m.Bandwidth,
	}
}

func (r *Router) header() header {
	return header{name: r.Name, uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs}
}

func (r *Router) toModel(ids map[string]string) rowModel {
	return &nb.LogicalRouter{Name: r.Name, Options: r.Options, Copp: optional(r.Copp), ExternalIDs: ids}
}

func routerFromModel(m *nb.LogicalRouter) Router {
	return Router{Name: m.Name, Options: m.Options, Copp: valueOf(m.Copp)}
}

func (r *RouterPort) header() header {
	return header{name: r.Name, uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs, parentName: &r.Router}
}

func (r *RouterPort) toModel(ids map[string]string) rowModel {
	return &nb.RelayingRouterPort{
		Name:        r.Name,
		MAC:         r.MAC,
		Networks:    r.Networks,
		DhcpRelay:   optional(r.DHCPRelay),
		Options:     r.Options,
		ExternalIDs: ids,
	}
}

func routerPortFromModel(m *nb.RelayingRouterPort) RouterPort {
	return RouterPort{
		Name:      m.Name,
		MAC:       m.MAC,
		Networks:  m.Networks,
		DHCPRelay: valueOf(m.DhcpRelay),
		Options:   m.Options,
	}
}

func (r *RouterPolicy) header() header {
	return header{name: idOf(r.ExternalIDs), uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs, parentName: &r.Router}
}

func (r *RouterPolicy) toModel(ids map[string]string) rowModel {
	return &nb.LogicalRouterPolicy{
		Priority:    r.Priority,
		Match:       r.Match,
		Action:      r.Action,
		ExternalIDs: ids,
	}
}

func routerPolicyFromModel(m *nb.LogicalRouterPolicy) RouterPolicy {
	return RouterPolicy{
		Priority: m.Priority,
		Match:    m.Match,
		Action:   m.Action,
	}
}

func (r *DHCPOptions) header() header {
	return header{name: idOf(r.ExternalIDs), uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs}
}

func (r *DHCPOptions) toModel(ids map[string]string) rowModel {
	return &nb.DHCPOptions{Cidr: r.CIDR, Options: r.Options, ExternalIDs: ids}
}

func dhcpOptionsFromModel(m *nb.DHCPOptions) DHCPOptions {
	return DHCPOptions{CIDR: m.Cidr, Options: m.Options}
}

func (r *Meter) header() header {
	return header{name: r.Name, uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs}
}

func (r *Meter) toModel(ids map[string]string) rowModel {
	return &nb.Meter{Name: r.Name, Unit: r.Unit, Fair: optional(r.Fair), ExternalIDs: ids}
}

func meterFromModel(m *nb.Meter) Meter {
	return Meter{Name: m.Name, Unit: m.Unit, Fair: valueOf(m.Fair)}
}

func (r *MeterBand) header() header {
	return header{name: idOf(r.ExternalIDs), uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs, parentName: &r.Meter}
}

func (r *MeterBand) toModel(ids map[string]string) rowModel {
	return &nb.MeterBand{Action: r.Action, Rate: r.Rate, BurstSize: r.BurstSize, ExternalIDs: ids}
}

func meterBandFromModel(m *nb.MeterBand) MeterBand {
	return MeterBand{Action: m.Action, Rate: m.Rate, BurstSize: m.BurstSize}
}

// optional returns the value of an optional column, which has none for the zero value.
func optional[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return new(value)
}

// valueOf is the inverse of optional.
func valueOf[T any](column *T) T {
	if column == nil {
		var zero T
		return zero
	}
	return *column
}
