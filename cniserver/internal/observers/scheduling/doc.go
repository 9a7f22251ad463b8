// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package scheduling makes a node offer an extended resource for each segment that a NAD asks for, unless the node has no bridge for
// it, is full, is cut off from it, or can't attach pods at all. Package noderesource has the names and the format.
//
// # Running pods
//
// A kubelet that restarts admits its pods again. It ends those that don't fit into a smaller or zero quantity, but ignores a
// resource that the Node lacks (removeMissingExtendedResources in pkg/kubelet/lifecycle). So a node withholds a resource by
// removing it, and never offers less than its pods request. A device plugin could do neither: the kubelet sets the quantity to zero
// when the plugin is gone. It zeroes other extended resources only if its folder device-plugins is empty, as on a reinstalled node.
//
// # The comparison
//
// Silence alone withholds nothing, because the site's hosts may be down for all nodes. Nor does another node's report, because its
// daemon may have ended long ago, and idle nodes write no heartbeat. So a node that hears nothing does this:
//
//  1. It finds a node that claims to be answered, the reference node, and publishes a challenge for it.
//  2. The reference node tests the segment, and replaces its proof if it is answered steadily and has had no silence of its own just before.
//  3. The node asks the reference node's peer, and hears nothing.
//  4. Both repeat that. The node is then cut off, unless that peer may be another rack's gateway (see tester.needsNeighbor).
//
// That lasts only while the reference node is ready and not cut off itself, so the nodes can't all withhold a resource. Each node
// watches only itself and its challengers, so its cost doesn't grow with the cluster.
//
// Proofs and challenges are on one Lease for each node, and the Node changes only with the result. Many programs watch all Nodes,
// and kubernetes-nmstate applies a node's policies again when any of its labels changes.
package scheduling
