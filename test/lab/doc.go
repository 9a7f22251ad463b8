// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package lab runs a small OVN site from real parts: the northbound and southbound databases,
// ovn-northd, nodes with Open vSwitch and ovn-controller, and a physical network with a DHCP
// server. Tests and the demo use it. It runs the system's OVN, or another release beside it.
//
// A program first calls Main or Isolate, which moves it into pid, mount and network namespaces
// of its own. So the kernel ends all processes and frees all mounts and devices, whatever
// happens to the program, and the host's network is never touched. Then the program starts as
// many labs as it likes with New or Start.
//
// Each node has its own network and mount namespace. It shares the file system with the others,
// except for three directories: /run/ovn-kubernetes and /run/cni, so that every node's daemon
// can use the default socket paths, and /run/openvswitch, for the node's own Open vSwitch.
//
// # AppArmor
//
// Debian's profiles for dhclient, dhcpd, Kea and named allow only the system's own configuration and lease files. That
// for tcpdump lets it write only files such as *.pcap. A profile belongs to a program's path, also in
// a container. So labs and tests start the first four as "ld.so PATH", and leave the host's profiles as they are.
package lab
