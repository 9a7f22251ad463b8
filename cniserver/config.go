// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/addplan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/sharing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Config is what a Server needs. All fields but AnnotationKey, ExternalDHCP, Probe, PlainHostNames, Learn, Representors,
// MaxFrameRate, Allotted, Sysfs, Proc, AllowBorrowingManagedVFs, PluginDir, MaxPorts, OVNRunDir, SharedNetworks, TrunkNamespaces,
// UpdateNetworkStatus, PublishNodeAddresses, FollowNodes, GetNAD, NodeEvent, NodeResources, NoSiteProbes, DisabledObservers and Metrics are required.
type Config struct {
	// Socket is the path of the Unix socket to listen on. Its directory is created if need be, for root only.
	Socket string
	// StateDir is the directory for the server's records.
	StateDir string
	// NodeName is the node's name in the API.
	NodeName string
	// ClusterID identifies the cluster. MAC addresses derive from it.
	ClusterID string
	// PluginType is the "type" of the network configurations that the server accepts.
	// OVN-Kubernetes' type also serves NADs of the type "ovn-dhcp".
	PluginType string
	// AnnotationKey is the pod annotation that the server writes. It must be the controller's.
	AnnotationKey podnet.AnnotationKey
	// OVSDB is the endpoint of the node's Open_vSwitch database.
	OVSDB string
	// MaxPorts is how many ports the node may have on one VLAN of a bridge. 0 stands for the limit
	// of the node's OVN, and -1 for no limit.
	MaxPorts int
	// OVNRunDir is the directory of ovn-controller's control socket. If it is empty, the server looks near the socket
	// of OVSDB.
	OVNRunDir string
	// AddTimeout bounds an ADD. InstallTimeout bounds each wait for OVN within it, as for a new port.
	AddTimeout, InstallTimeout time.Duration
	// ExternalDHCP is the path of the CNI dhcp plugin, which then gets the leases, and whose daemon
	// keeps them. If it is empty, the server uses its own DHCP client.
	ExternalDHCP string
	// Probe makes the server's own DHCP client probe for a pod's address for half a second, in addition to the brief probe that
	// every new lease gets: see dhcp.Config.
	Probe bool
	// PlainHostNames leaves the namespace out of the DHCP host names of pods. Pods of one name in different namespaces then
	// compete for one DNS name.
	PlainHostNames bool
	// MaxFrameRate caps the frames a second that the server sends to each physical network. It is
	// at least 5, or 0 to limit only retransmissions.
	MaxFrameRate int
	// Learn says how the addresses of virtual machines are learned on networks whose configuration doesn't say that. It
	// is one of podnet's Learn constants, or empty for LearnAuto.
	Learn string
	// Representors holds the names of representors on the node, by the PCI address of the virtual function. It is for
	// NICs that don't report them.
	Representors map[string]string
	// Allotted reports whether a pod was given the device at a PCI address: a configuration can name any device of the
	// node. If it is nil, every configuration is trusted. See also ErrOwnerUnchecked.
	Allotted func(ctx context.Context, namespace, pod, pci string) (bool, error)
	// Sysfs is where the node's sysfs is mounted, and Proc a procfs with all of the node's processes. The defaults are
	// /sys and /proc.
	Sysfs, Proc string
	// AllowBorrowingManagedVFs lets the server borrow a virtual function for a network whose ipam.borrowVF is "always",
	// even if the SR-IOV Network Operator manages the function or might do so. The operator may then drain the node.
	AllowBorrowingManagedVFs bool
	// UpdateNetworkStatus makes the server keep the addresses of its attachments current in Multus' pod annotation
	// k8s.v1.cni.cncf.io/network-status. The client behind Pods must then be allowed to write that annotation.
	UpdateNetworkStatus bool
	// PluginDir is where the container runtime looks for CNI plugins. If the plugin is missing there, the server
	// reports that to the trace command. If PluginDir is empty, the server doesn't check.
	PluginDir string
	Pods      Pods
	// PublishNodeAddresses keeps the annotation ovn-dhcp-ipam/node-addresses of a Node at a value until ctx ends. The
	// controllers give no pod the addresses in it. If it is nil, they know only those that the Node names otherwise.
	PublishNodeAddresses func(ctx context.Context, node, value string)
	// FollowNodes calls changed for each Node, then synced, and then changed for each change until ctx ends. node is nil if it
	// was deleted. No port enters audit mode if it is nil, and the error of an ADD then names no node that has answered its probe.
	FollowNodes func(ctx context.Context, changed func(name string, node *corev1.Node), synced func()) error
	// GetNAD reads a NetworkAttachmentDefinition, and returns the API server's errors. If it is nil, no VM can have a trunk,
	// and each configuration needs netAttachDefName.
	GetNAD func(ctx context.Context, namespace, name string) (*unstructured.Unstructured, error)
	// SharedNetworks are the NADs that the pods of all namespaces may use. An element is a namespace, "namespace/name", or "*" for all
	// namespaces. If it is nil, the namespace "default" is shared, except for trunks.
	SharedNetworks []string
	// TrunkNamespaces are further NADs that a VM's trunk may name, in the form of SharedNetworks.
	TrunkNamespaces []string
	// NodeEvent creates an Event on a Node. If it is nil, the Event about a segment is put on one of the pods there.
	NodeEvent func(ctx context.Context, node, eventType, reason, message string) error
	// NodeResources lets the node offer the extended resources that NADs name. If it is nil, the node offers none.
	NodeResources NodeResources
	// NoSiteProbes keeps the server from measuring whether the site answers its workloads, except for the trace command.
	NoSiteProbes bool
	// DisabledObservers turns observers off by name: audit, capture, drops, problems, scheduling, site-probes and trace. No workload
	// needs one to get or keep its addresses. site-probes has the effect of NoSiteProbes.
	DisabledObservers []string
	// Metrics is where the server's metrics are registered. If it is nil, they are not registered.
	Metrics prometheus.Registerer
	Log     *slog.Logger
}

// ErrOwnerUnchecked is wrapped by the error of Config.Allotted if it has no way to find out who owns a device. The pod
// then gets the device, and a Warning Event with the error.
var ErrOwnerUnchecked = addplan.ErrOwnerUnchecked

func (c Config) check() error {
	for name, value := range map[string]string{
		"Socket": c.Socket, "StateDir": c.StateDir, "NodeName": c.NodeName, "ClusterID": c.ClusterID, "PluginType": c.PluginType, "OVSDB": c.OVSDB,
	} {
		if value == "" {
			return fmt.Errorf("CNI server: %s is not set", name)
		}
	}
	if err := c.AnnotationKey.Validate(); err != nil {
		return fmt.Errorf("CNI server: AnnotationKey: %w", err)
	}
	if err := sharing.List(c.SharedNetworks).Validate(); err != nil {
		return fmt.Errorf("CNI server: SharedNetworks: %w", err)
	}
	if err := sharing.List(c.TrunkNamespaces).Validate(); err != nil {
		return fmt.Errorf("CNI server: TrunkNamespaces: %w", err)
	}
	if c.Learn != "" && !podnet.ValidLearn(c.Learn) {
		return fmt.Errorf("CNI server: Learn: %q is not off, auto or all", c.Learn)
	}
	if c.MaxPorts < -1 {
		return fmt.Errorf("CNI server: MaxPorts: %d must be -1 or more", c.MaxPorts)
	}
	if c.InstallTimeout <= 0 || c.AddTimeout <= c.InstallTimeout {
		return fmt.Errorf("CNI server: AddTimeout %v must be greater than InstallTimeout %v, and both greater than 0", c.AddTimeout, c.InstallTimeout)
	}
	return nil
}

// disabledObservers returns the observers that DisabledObservers and NoSiteProbes turn off.
func (c Config) disabledObservers() (observer.Set, error) {
	disabled, err := observer.Parse(c.DisabledObservers)
	if err != nil {
		return nil, fmt.Errorf("CNI server: DisabledObservers: %w", err)
	}
	if c.NoSiteProbes {
		return disabled.With(observer.SiteProbes), nil
	}
	return disabled, nil
}
