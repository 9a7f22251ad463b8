// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package diag collects what only the node knows for "ovn-dhcp-ipam trace": its records, the pod's last ADD,
// whether the gateway answers, and which DHCP servers do. With --packet it also sends packets from the pod's
// interface. Package assess draws the conclusions. For "trace network" it answers without a pod, and adds the MTUs of
// the uplinks and tunnels.
//
// A failed ADD leaves no record, so [RecentAdds] remembers it in memory.
package diag
