// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package e2e tests the product with real parts: OVN, Open vSwitch and DHCP servers.
//
// The files harness_* hold the shared helpers, and the other files hold the scenarios. A method of the type world that
// more than one file uses belongs in the harness file of its job.
//
// # A first scenario
//
// Start with a copy of TestReleaseByBridge in release_lab_test.go. In about fifteen lines, it starts a site, makes the
// ADD and the DEL of a pod, and checks that the lease is released and that nothing is left on the node. To run it:
//
//	make check PKG=./test/e2e RUN='^TestReleaseByBridge$'
//
// These twenty helpers are enough for most first tests. Nodes are numbered from 0.
//
//	newWorld           starts OVN, a DHCP server, the daemons and the network w.lan, until the test ends
//	w.must             fails the test on an error
//	w.eventually       repeats a function until it returns "" and not a description of what is missing
//	w.apply            creates or replaces the objects of a YAML stream
//	w.lanWith          returns w.lan with changes to its configuration, for use in a CNI call
//	w.newPod           creates a pod and its network namespace, without an ADD
//	w.Attach           returns a CNI call, such as an ADD, for a pod and a network
//	w.callCNI          makes a CNI call that must succeed, and returns its result
//	w.assertCallFails  makes a CNI call that must fail with a given code and texts
//	resultAddresses    returns the MAC address and the IP address in the result of an ADD
//	w.attachMember     creates a pod, makes its ADD, and waits until its logical port has the address
//	w.newVM            starts a virtual machine's pod with one NIC, without a guest
//	w.bootGuestOnline  starts the guest, and waits until it has its lease and reaches the gateway
//	w.runIn            runs a command in a network namespace, and returns its output
//	w.waitForPing      pings from a network namespace, or from physicalNetwork, until a reply arrives
//	w.entry            returns a network's entry in a pod's annotation
//	w.waitForNoLease   waits until the DHCP server has no lease of a pod
//	w.waitForPodEvent  waits for an Event with a reason and a text on a pod
//	w.snapshot         records what an ADD could leave on a node and in the northbound database
//	w.waitForCleanup   waits until a node matches an earlier snapshot
//
// A world embeds a site.Site, which has Attach, the methods that change objects, such as PutPod and Delete, and the
// lab as w.Lab.
//
// # Names of helpers
//
// A helper's name says what it does. A verb acts (startGuest), waitFor… waits for a condition, assert… fails the test
// unless something holds now, and check… returns an error instead. test… is a part of a scenario. A noun, is… or has…
// only returns a value. The exceptions are must, eventually, and helpers that are named after their tool, such as
// nbctl.
package e2e
