// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package plugintype has the CNI plugin types that the forms of installation use. It imports nothing, so that the
// CNI plugin can use it and stay small.
package plugintype

const (
	// OVNKubernetes is the type of OVN-Kubernetes' plugin. Ours has this type by default.
	OVNKubernetes = "ovn-k8s-cni-overlay"
	// Beside is the type of our plugin when it is installed beside OVN-Kubernetes. Daemons of the default type serve
	// it too, so a NAD of this type works in every form of installation.
	Beside = "ovn-dhcp"
)

// SocketMark is appended to the path of either type's socket to name a file, which says that the socket is ours.
const SocketMark = ".ovn-dhcp-ipam"

// Serves reports whether the daemons of one plugin type serve the NADs that are written with another.
func Serves(daemons, written string) bool {
	return written == daemons || daemons == OVNKubernetes && written == Beside
}

// CanShareNetwork reports whether one installation can serve the NADs of two types.
func CanShareNetwork(a, b string) bool { return Serves(a, b) || Serves(b, a) }
