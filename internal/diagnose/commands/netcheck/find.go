// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netcheck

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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Definition is the configuration of a network in one NAD.
type Definition struct {
	Name, Config string
	namespace    string
	// owner is the ClusterUserDefinedNetwork that controls the NAD; "" for none.
	owner string
	// rendered says that Config was made from the owner, and not read from the NAD.
	rendered bool
}

// DefinitionOf returns the definition in a NAD.
func DefinitionOf(nad *unstructured.Unstructured) Definition {
	config, _, _ := unstructured.NestedString(nad.Object, "spec", "config") // a NAD without one is not ours
	return Definition{namespace: nad.GetNamespace(), Name: nad.GetName(), Config: config, owner: cudn.OwnerName(metav1.GetControllerOf(nad), nad.GetName(), config)}
}

// Key returns the NAD's namespace and name.
func (d Definition) Key() string { return d.namespace + "/" + d.Name }

func (d Definition) source() string {
	if d.rendered {
		return cudn.Kind + " " + d.owner
	}
	return "NetworkAttachmentDefinition " + d.Key()
}

// Read reads the configuration as nadconfig.Read does.
func (d Definition) Read(pluginType string) nadconfig.Config {
	return nadconfig.Read(d.Key(), d.Config, pluginType)
}

// Parse returns the network to check, or an error if the daemons would not attach a pod to it.
func (d Definition) Parse(pluginType string) (*Network, error) {
	config := d.Read(pluginType)
	if !config.Ours {
		return nil, fmt.Errorf("%s is not a network of ovn-dhcp-ipam: it has no plugin of a type that the daemons serve, with ipam.type dhcp", d.source())
	}
	// The type names the daemon's socket, so a tenant must not choose it.
	if pluginType == "" && !nadconfig.StandardType(config.PluginType) {
		return nil, fmt.Errorf("%s has plugin type %.64q; if the daemons serve that type, pass it with --plugin-type; otherwise change the NAD's type to theirs", d.source(), config.PluginType)
	}
	if err := config.Refusal(); err != nil {
		return nil, fmt.Errorf("%s is rejected: %w", d.source(), err)
	}
	q := evidence.Question{Namespace: d.namespace, Pod: evidence.NoPod, NADKey: d.Key(), Network: &evidence.NetworkQuestion{Name: config.Conf.Name}}
	q.Locate(config.Conf)
	evidence := evidence.Evidence{Question: q, PluginType: config.PluginType, NADConfig: d.Config, NADOwner: d.owner}
	return &Network{Evidence: evidence, Source: d.source(), Conf: config.Conf}, nil
}

// Objects reads the objects that define networks.
type Objects interface {
	NADConfig(ctx context.Context, namespace, name string) (string, error)
	NADOwner(ctx context.Context, namespace, name string) *metav1.OwnerReference
	EachNAD(ctx context.Context, namespace string, see func(*unstructured.Unstructured)) error
	EachClusterNetwork(ctx context.Context, see func(*unstructured.Unstructured)) error
}

// Search finds the network that a name on the command line stands for.
type Search struct {
	From             Objects
	Name, PluginType string
	// Current is the namespace in which the name can be a NAD's. Within is the namespace that the user has chosen; ""
	// for none.
	Current, Within string
}

// Find tries a NAD in the current namespace, a ClusterUserDefinedNetwork, and the name in a NAD's configuration.
func (s Search) Find(ctx context.Context) (Definition, error) {
	config, missing := s.From.NADConfig(ctx, s.Current, s.Name)
	if missing == nil {
		return Definition{namespace: s.Current, Name: s.Name, Config: config, owner: cudn.OwnerName(s.From.NADOwner(ctx, s.Current, s.Name), s.Name, config)}, nil
	}
	if !apierrors.IsNotFound(missing) {
		return Definition{}, fmt.Errorf("NetworkAttachmentDefinition %s/%s: %w", s.Current, s.Name, missing)
	}
	var nads []Definition
	nadErr := s.From.EachNAD(ctx, s.Within, func(nad *unstructured.Unstructured) { nads = append(nads, DefinitionOf(nad)) })
	slices.SortFunc(nads, func(a, b Definition) int { return strings.Compare(a.Key(), b.Key()) })
	var clusterNetwork *unstructured.Unstructured
	cudnErr := s.From.EachClusterNetwork(ctx, func(network *unstructured.Unstructured) {
		if s.Name == network.GetName() || s.Name == podnet.ClusterNetworkName(network.GetName()) {
			clusterNetwork = network
		}
	})
	if clusterNetwork != nil && s.Within != "" && s.Name == clusterNetwork.GetName() {
		return Definition{}, fmt.Errorf("namespace %s has no NetworkAttachmentDefinition %s, so its pods can't use the network: check the namespaceSelector of %s %[2]s and its conditions, or omit the namespace to check the nodes anyway",
			s.Within, s.Name, cudn.Kind)
	}
	if clusterNetwork != nil {
		return s.render(clusterNetwork, nads)
	}
	named := slices.DeleteFunc(slices.Clone(nads), func(d Definition) bool { return d.Read(s.PluginType).Declared.Network != s.Name })
	if len(named) > 0 {
		return s.choose(named)
	}
	return Definition{}, s.notFound(nads, nadErr, cudnErr)
}

// render returns the definition of a ClusterUserDefinedNetwork, which need not have a NAD yet. Its settings come from
// the administrator's object, since a tenant can give any NAD that owner.
func (s Search) render(object *unstructured.Unstructured, nads []Definition) (Definition, error) {
	d := Definition{namespace: "none", Name: object.GetName(), owner: object.GetName(), rendered: true}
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
	pluginType := cmp.Or(s.PluginType, wire.OVNKubernetes)
	for _, nad := range nads {
		if nad.owner == d.owner && nad.Name == d.Name && nad.Config == cudn.Render(&network, nad.namespace, pluginType).Spec.Config {
			d.namespace = nad.namespace // the controller reports a conflict on the NAD
			break
		}
	}
	d.Config = cudn.Render(&network, d.namespace, pluginType).Spec.Config
	return d, nil
}

// choose returns one of the NADs that have the same network name. Any namespace can use a name, so they must agree.
func (s Search) choose(named []Definition) (Definition, error) {
	var first *Network
	chosen := named[0] // if none is valid, its error is reported
	for _, d := range named {
		network, err := d.Parse(s.PluginType)
		switch {
		case err != nil:
		case first == nil:
			first, chosen = network, d
		case !sameWiring(first, network):
			return d, fmt.Errorf("NetworkAttachmentDefinitions %s and %s have different settings for network %q; specify one as NAMESPACE/NAME", chosen.Key(), d.Key(), s.Name)
		}
	}
	return chosen, nil
}

// sameWiring reports whether two definitions agree on all that the check depends on.
func sameWiring(a, b *Network) bool {
	wiring := func(n *Network) string {
		c := n.Conf
		if c.Topology == podnet.TopologyLayer3 { // The controller says which subnets the nodes have.
			c = topology.WithNodeSubnets(c, nil)
		}
		return fmt.Sprintln(c.Topology, c.PhysicalNetworkName, c.VLANID, c.MTU, c.Subnets, c.DHCP.Relay, n.IPv6Only, n.StaticOnly)
	}
	return wiring(a) == wiring(b) && plugintype.CanShareNetwork(a.Conf.Type, b.Conf.Type)
}

// notFound returns the error for an unknown name. listErrs are the errors of the searches.
func (s Search) notFound(nads []Definition, listErrs ...error) error {
	err := fmt.Errorf("network %q not found: it is no NetworkAttachmentDefinition in namespace %s, no %s, and no name in a network's configuration", s.Name, s.Current, cudn.Kind)
	if i := slices.IndexFunc(nads, func(d Definition) bool { return d.Name == s.Name }); i >= 0 {
		return fmt.Errorf("%w; did you mean %q?", err, nads[i].Key())
	}
	for _, listErr := range listErrs {
		if listErr != nil && !apierrors.IsNotFound(listErr) { // a cluster need not have the CRD
			return fmt.Errorf("%w; the search was incomplete: %w", err, listErr)
		}
	}
	return err
}
