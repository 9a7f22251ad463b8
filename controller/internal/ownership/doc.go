// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package ownership decides which networks in a northbound database are this controller's.
//
// The names of rows follow from the name of their network alone. So of all who share a database, OVN-Kubernetes and
// controllers of any plugin type, only one can hold a network (holder.go). A [Tracker] hides the rows of other holders
// from package derive, so that nothing is derived from them and nothing removes them.
//
// When the type of a network's NADs changes, the controller of the new type takes the network, and the other one yields.
// They see the NADs and each other's rows at different times, so a verdict is checked again before each write.
//
// A network is taken over from OVN-Kubernetes in two transactions (takeover.go). The first gives each of its rows to the
// group that would have made it, and changes no traffic. The second is an ordinary round: what no object asks for goes,
// and a port that can't be derived stays, in its port groups.
package ownership
