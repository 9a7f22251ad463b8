// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package policyrows decides where policies and QoS apply, and derives their rows and the logging of their ACLs.
//
// Package policy compiles a policy or QoS for each network that it applies to. A policy that can't be parsed allows its
// pods nothing. A policy whose NAD is deleted is kept as long as the network has ports.
//
// Each port lists the port groups and address sets that it belongs to (derive.State.membershipsOf), and only the difference from
// its previous list is applied to them. So the cost of a change doesn't depend on the size of a set, and a port is
// isolated in the transaction that creates it. Four more things save time where a namespace has thousands of pods:
//
//   - The policies and QoS of a port are derived separately from its row (rowgroup.Selection), so a new label on a
//     namespace rewrites no ports.
//   - A changed policy affects only the ports of the pods that it selects (Policies.markSelectedPortsDue).
//   - A port checks only the policies and address sets that require no label, or one of its pod's labels
//     (selectorCandidatesForPod).
//   - If none of them selects a plain pod, its port isn't derived for its memberships (portrows.PolicyMatcher.isUnselected).
package policyrows
