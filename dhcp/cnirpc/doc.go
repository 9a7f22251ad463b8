// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package cnirpc is the daemon that the CNI plugin "dhcp" calls, based on a dhcp.Keeper. Any CNI plugin whose ipam.type
// is dhcp gets leases that outlive this process, are renewed, and are released.
//
// The plugin is that of github.com/containernetworking/plugins, unmodified. It makes one net/rpc call
// over HTTP CONNECT on a unix socket, in the host's network namespace.
//
// To save time when pods come in bursts, a call opens one [dhcp.Link] for itself and the Keeper, and reads from
// the network configuration which device reaches the network once the pod's interface is gone (uplink.go).
//
// Unlike the stock daemon, it takes a provided option 50 only as the preferred address, and ignores provided options 52, 53
// and 54. If an ADD is repeated with a new interface, it releases the old lease and acquires another. These things differ too:
//
//   - To request only the stock daemon's options, set ipam.request to
//     [{"skipDefault": true}, {"option": "subnet-mask"}, {"option": "routers"}].
//   - If option 121 has no default route, the result has no gateway, and the plugin sbr adds no default route.
//   - If the plugin tuning changes the MAC address, the lease is renewed with the new one, and may get another IP address.
//   - It releases leases in a way that servers accept.
//   - If no server answers, the error doesn't have the stock daemon's words "no more tries".
//
// Behind OVN-Kubernetes (at c192e876), expect a VM on a DPU's host to get no lease, because the MAC address of a virtual
// function that is passed through there is not set.
package cnirpc
