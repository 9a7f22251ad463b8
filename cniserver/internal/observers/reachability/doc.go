// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package reachability measures whether the site answers the node's workloads. Package assess interprets the results.
//
// Each subnet of a segment has one goroutine. About twice a minute it sends one full-size probe through the port of one workload, so the probe
// takes the same way as real traffic. Only if that is lost does it examine the subnet, by comparing other senders, hosts and
// sizes. A fault is published when two examinations in a row have found it.
//
// The node also listens to the ARP that arrives on its uplinks. That costs no frame, and shows which hosts talk to its workloads,
// which workload they ask for in vain, and who else uses a workload's address. It only prompts probes, because anybody can forge it,
// and because a frame that arrives says nothing about the way out. In the same way it listens to the replies of DHCP servers,
// which show whether a workload has its lease from a server that doesn't belong to the site.
//
// A frame from a workload's MAC address draws that workload's traffic to this node. So the node sends one for a guest only when
// the guest has just replied here (see package probe), and after an outage only if the pod still exists.
package reachability
