// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package rowgroup names the groups in which the controller derives and writes northbound rows.
//
// Each row has the key of its group in its external_ids, under ovn-dhcp-ipam/owner. So these forms are stored data:
//
//	network/<network>                       switch, what joins it to the site, guards, learner
//	node/<network>/<node>                   a node's port on a layer2 network
//	port/<NAD key>/<namespace>/<pod>        a pod's port, and its ACLs while it is open
//	policy/<network>/<namespace>/<name>     a MultiNetworkPolicy on one network
//	qos/<network>/<namespace>/<name>        a NetworkQoS on one network
//	deny/<network>/<namespace>/<direction>  the default deny that a namespace's policies share
//	set/<network>/<row>                     an address set, while a policy or QoS uses it
//	dhcp/<network>/<row>                    DHCP options, while a port uses them
//	lease/<network>/<namespace>/<MAC>       the stored lease of a virtual machine
package rowgroup
