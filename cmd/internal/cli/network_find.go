// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cmd/internal/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// definition is the configuration of a network in one NAD.
type definition struct {
	namespace, name, config string
	// owner is the ClusterUserDefinedNetwork that controls the NAD; "" for none.
	owner string
	// rendered says that config was made from the owner, and not read from the NAD.
	rendered bool
}

func definitionOf(nad *unstructured.Unstructured) definition {
	config, _, _ := unstructured.NestedString(nad.Object, "spec", "config") // a NAD without one is not ours
	return definition{namespace: nad.GetNamespace(), name: nad.GetName(), config: config, owner: clusterNetworkName(metav1.GetControllerOf(nad))}
}

func clusterNetworkName(owner *metav1.OwnerReference) string {
	if owner == nil || owner.Kind != cudn.Kind {
		return ""
	}
	return owner.Name
}

func (d definition) key() string { return d.namespace + "/" + d.name }

func (d definition) source() string {
	if d.rendered {
		return cudn.Kind + " " + d.owner
	}
	return "NetworkAttachmentDefinition " + d.key()
}

func (d definition) read(pluginType string) nadconfig.Config {
	return nadconfig.Read(d.key(), d.config, pluginType)
}

// parse returns the network to check, or an error if the daemons would not attach a pod to it.
func (d definition) parse(pluginType string) (*netcheck.Network, error) {
	config := d.read(pluginType)
	if !config.Ours {
		return nil, fmt.Errorf("%s is not a network of ovn-dhcp-ipam: it has no plugin of type %s with ipam.type dhcp", d.source(), config.PluginType)
	}
	// The type names the daemon's socket, so a tenant must not choose it.
	if pluginType == "" && !nadconfig.StandardType(config.PluginType) {
		return nil, fmt.Errorf("%s has plugin type %.64q; if the daemons serve that type, pass it with --plugin-type; otherwise change the NAD's type to theirs", d.source(), config.PluginType)
	}
	if err := config.Refusal(); err != nil {
		return nil, fmt.Errorf("%s is rejected: %w", d.source(), err)
	}
	q := assess.Question{Namespace: d.namespace, Pod: assess.NoPod, NADKey: d.key(), Network: &assess.NetworkQuestion{Name: config.Conf.Name}}
	q.Locate(config.Conf)
	evidence := assess.Evidence{Question: q, PluginType: config.PluginType, NADConfig: d.config, NADOwner: d.owner}
	return &netcheck.Network{Evidence: evidence, Source: d.source(), Conf: config.Conf}, nil
}

// networkSearch finds the network that a name on the command line stands for.
type networkSearch struct {
	from             cluster
	name, pluginType string
	// current is the namespace in which the name can be a NAD's. within is the namespace that the user has chosen; ""
	// for none.
	current, within string
}

// find tries a NAD in the current namespace, a ClusterUserDefinedNetwork, and the name in a NAD's configuration.
func (s networkSearch) find(ctx context.Context) (definition, error) {
	config, missing := s.from.NADConfig(ctx, s.current, s.name)
	if missing == nil {
		return definition{namespace: s.current, name: s.name, config: config, owner: clusterNetworkName(s.from.NADOwner(ctx, s.current, s.name))}, nil
	}
	if !apierrors.IsNotFound(missing) {
		return definition{}, fmt.Errorf("NetworkAttachmentDefinition %s/%s: %w", s.current, s.name, missing)
	}
	var nads []definition
	nadErr := s.from.EachNAD(ctx, s.within, func(nad *unstructured.Unstructured) { nads = append(nads, definitionOf(nad)) })
	slices.SortFunc(nads, func(a, b definition) int { return strings.Compare(a.key(), b.key()) })
	var clusterNetwork *unstructured.Unstructured
	cudnErr := s.from.EachClusterNetwork(ctx, func(network *unstructured.Unstructured) {
		if s.name == network.GetName() || s.name == podnet.ClusterNetworkName(network.GetName()) {
			clusterNetwork = network
		}
	})
	if clusterNetwork != nil && s.within != "" && s.name == clusterNetwork.GetName() {
		return definition{}, fmt.Errorf("namespace %s has no NetworkAttachmentDefinition %s, so its pods can't use the network: check the namespaceSelector of %s %[2]s and its conditions, or omit the namespace to check the nodes anyway",
			s.within, s.name, cudn.Kind)
	}
	if clusterNetwork != nil {
		return s.render(clusterNetwork, nads)
	}
	named := slices.DeleteFunc(slices.Clone(nads), func(d definition) bool { return d.read(s.pluginType).Declared.Network != s.name })
	if len(named) > 0 {
		return s.choose(named)
	}
	return definition{}, s.notFound(nads, nadErr, cudnErr)
}

// render returns the definition of a ClusterUserDefinedNetwork, which need not have a NAD yet. Its settings come from
// the administrator's object, since a tenant can give any NAD that owner.
func (s networkSearch) render(object *unstructured.Unstructured, nads []definition) (definition, error) {
	d := definition{namespace: "none", name: object.GetName(), owner: object.GetName(), rendered: true}
	var network v1.ClusterUserDefinedNetwork
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &network); err != nil {
		return d, fmt.Errorf("%s: %w", d.source(), err)
	}
	if !cudn.Served(&network) {
		return d, fmt.Errorf("%s is not a network of ovn-dhcp-ipam: it doesn't have topology Localnet with ipam.mode DHCP", d.source())
	}
	if err := cudn.Check(&network); err != nil {
		return d, fmt.Errorf("%s is rejected: %w", d.source(), err)
	}
	pluginType := cmp.Or(s.pluginType, wire.OVNKubernetes)
	for _, nad := range nads {
		if nad.owner == d.owner && nad.name == d.name && nad.config == cudn.Render(&network, nad.namespace, pluginType).Spec.Config {
			d.namespace = nad.namespace // the controller reports a conflict on the NAD
			break
		}
	}
	d.config = cudn.Render(&network, d.namespace, pluginType).Spec.Config
	return d, nil
}

// choose returns one of the NADs that have the same network name. Any namespace can use a name, so they must agree.
func (s networkSearch) choose(named []definition) (definition, error) {
	var first *netcheck.Network
	chosen := named[0] // if none is valid, its error is reported
	for _, d := range named {
		network, err := d.parse(s.pluginType)
		switch {
		case err != nil:
		case first == nil:
			first, chosen = network, d
		case !sameWiring(first, network):
			return d, fmt.Errorf("NetworkAttachmentDefinitions %s and %s have different settings for network %q; specify one as NAMESPACE/NAME", chosen.key(), d.key(), s.name)
		}
	}
	return chosen, nil
}

// sameWiring reports whether two definitions agree on all that the check depends on.
func sameWiring(a, b *netcheck.Network) bool {
	wiring := func(n *netcheck.Network) string {
		c := n.Conf
		return fmt.Sprintln(c.Type, c.Topology, c.PhysicalNetworkName, c.VLANID, c.MTU, c.Subnets, c.DHCP.Relay, n.IPv6Only, n.StaticOnly)
	}
	return wiring(a) == wiring(b)
}

// notFound returns the error for an unknown name. listErrs are the errors of the searches.
func (s networkSearch) notFound(nads []definition, listErrs ...error) error {
	err := fmt.Errorf("network %q not found: it is no NetworkAttachmentDefinition in namespace %s, no %s, and no name in a network's configuration", s.name, s.current, cudn.Kind)
	if i := slices.IndexFunc(nads, func(d definition) bool { return d.name == s.name }); i >= 0 {
		return fmt.Errorf("%w; did you mean %q?", err, nads[i].key())
	}
	for _, listErr := range listErrs {
		if listErr != nil && !apierrors.IsNotFound(listErr) { // a cluster need not have the CRD
			return fmt.Errorf("%w; the search was incomplete: %w", err, listErr)
		}
	}
	return err
}

// networkNames returns the names of our NADs in a namespace and of the ClusterUserDefinedNetworks, for completion.
func networkNames(ctx context.Context, from cluster, namespace string) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	// Like kubectl, completion offers nothing of a list that fails.
	_ = from.EachNAD(ctx, namespace, func(nad *unstructured.Unstructured) {
		if definitionOf(nad).read("").Ours {
			names = append(names, nad.GetName())
		}
	})
	_ = from.EachClusterNetwork(ctx, func(network *unstructured.Unstructured) {
		mode, _, _ := unstructured.NestedString(network.Object, "spec", "network", "localnet", "ipam", "mode")
		if mode == string(v1.IPAMDHCP) {
			names = append(names, network.GetName())
		}
	})
	return names
}
