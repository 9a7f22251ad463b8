// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cudn

import (
	"errors"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
)

// Validate is Check for a network that no API server has held against the CRD.
func Validate(network *v1.ClusterUserDefinedNetwork) error {
	if !Served(network) || network.Spec.Network.Topology != "Localnet" {
		return errors.New("spec.network: only topology Localnet with localnet.ipam.mode DHCP is supported")
	}
	localnet := network.Spec.Network.Localnet
	vlan := localnet.VLAN
	const fromServer = "must be unset with ipam.mode DHCP"
	var errs field.ErrorList
	for _, f := range []struct {
		name  string
		value any
		valid bool
		why   string
	}{
		{"role", localnet.Role, localnet.Role == v1.RoleSecondary, "must be Secondary"},
		{"physicalNetworkName", "", localnet.PhysicalNetworkName != "", "must be set"},
		{"subnets", localnet.Subnets, len(localnet.Subnets) == 0, fromServer},
		{"excludeSubnets", localnet.ExcludeSubnets, len(localnet.ExcludeSubnets) == 0, fromServer},
		{"ipam.lifecycle", localnet.IPAM.Lifecycle, localnet.IPAM.Lifecycle == "", fromServer},
		{"vlan", vlan, vlan == nil || vlan.Mode == "Access" && vlan.Access != nil && vlan.Access.ID > 0, "must have mode Access and an access.id"},
	} {
		if !f.valid {
			errs = append(errs, field.Invalid(field.NewPath("spec", "network", "localnet", f.name), f.value, f.why))
		}
	}
	if _, err := metav1.LabelSelectorAsSelector(&network.Spec.NamespaceSelector); err != nil {
		errs = append(errs, field.Invalid(field.NewPath("spec", "namespaceSelector"), field.OmitValueType{}, err.Error()))
	}
	if len(errs) > 0 {
		return errs.ToAggregate()
	}
	return Check(network)
}
