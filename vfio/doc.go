// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package vfio borrows the network interface of a virtual function for a moment, and
// always gives the device back. The device belongs to vfio-pci, for a virtual machine.
// On loan it is bound to its NIC driver.
//
// The next step always follows from what sysfs says of the device, not from remembered
// progress (see step.go). So a hand-off that was cut off at any moment is undone by the
// same few steps that end every other one. The disk only has to say which device is on
// loan: one record, from before the first step until after the last one.
//
// [Steps] lists the steps. One that has no effect, such as a driver probe that fails silently, is an error. In
// a container, [Config] has to name the node's sysfs and a procfs of the host's PID namespace. The latter shows
// whether a process has the device open.
package vfio
