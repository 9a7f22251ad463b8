// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package podevent defines what programs may rely on in Events and conditions: the reasons (reasons.go), the component
// that reports them, and the machine-readable details in an Event's annotations (problem.go). A message is for people,
// and its wording may differ between versions. Only text.go reads messages, for the sources that provide no data.
package podevent

// The values of source.component in the daemons' Events.
const (
	NodeComponent       = "ovn-dhcp-ipam-node"
	ControllerComponent = "ovn-dhcp-ipam-controller"
)

// The annotations of Events.
const (
	// NetworkAnnotation names the network that an Event of the node daemon is about.
	NetworkAnnotation = "ovn-dhcp-ipam/network"
	// FactsAnnotation holds the machine-readable details of an Event, as a JSON list of Fact.
	FactsAnnotation = "ovn-dhcp-ipam/facts"
	// RecordedAnnotation is "true" if the controller also writes the present problems of attachments into the pod's
	// annotation. Only that says whether a problem still exists.
	RecordedAnnotation = "ovn-dhcp-ipam/recorded"
	// AdviceRecordedAnnotation is "true" if that also holds for this Event, although its reason is always advisory. Up to
	// v0.4.0, the controller reported such problems only in Events.
	AdviceRecordedAnnotation = "ovn-dhcp-ipam/advice-recorded"
)
