// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"

var networkConditions = []Row{{
	Reason: podevent.NetworkAttachmentDefinitionCreated, Status: "True", On: "ClusterUserDefinedNetwork",
	Meaning: "Every namespace that the network selects has its NAD.",
	Remedy:  "No action is needed.",
}, {
	Reason: podevent.NetworkAttachmentDefinitionDeleted, Status: "False", On: "ClusterUserDefinedNetwork", breaks: theNAD,
	Meaning: "One of the network's NADs was deleted, and has not been recreated yet.",
	Remedy:  "When their workloads can stop, delete the pods that still use the NAD. To have a deleted NAD recreated, take its namespace out of the ClusterUserDefinedNetwork's `namespaceSelector`, and then put it back.",
}, {
	Reason: podevent.NetworkAttachmentDefinitionSyncError, Status: "False", On: "ClusterUserDefinedNetwork", breaks: theNAD,
	Meaning: "The controller can't create or update one of the network's NADs.",
	Remedy:  "Correct what the message names. The usual cause is an unrelated NAD with the same name as the ClusterUserDefinedNetwork.",
}, {
	Reason: podevent.NetworkNotServed, Status: "False", On: "ClusterUserDefinedNetwork", breaks: theNAD,
	Meaning: "ovn-dhcp-ipam doesn't support this kind of ClusterUserDefinedNetwork.",
	Remedy:  "Use the `Localnet` topology with `ipam.mode: DHCP`, or a NAD for a [layer2](../guides/layer2.md) or [layer3](../guides/layer3.md) network. Other networks need OVN-Kubernetes.",
}}

var policyConditions = []Row{{
	Reason: podevent.Success, Status: "True", On: "MultiNetworkPolicy, NetworkQoS",
	Meaning: "OVN has the rules of the policy or NetworkQoS.",
	Remedy:  "No action is needed.",
}, {
	Reason: podevent.Failed, Status: "False", On: "MultiNetworkPolicy, NetworkQoS",
	Meaning: "The policy or NetworkQoS has a problem.",
	Remedy:  "Run `kubectl describe` on the policy or NetworkQoS, and look up the reasons of its Events in the [index](#index).",
}}

var grantConditions = []Row{{
	Reason: podevent.Granted, Status: "True", On: "NetworkGrant",
	Meaning: "The NetworkGrant is in effect.",
	Remedy:  "No action is needed.",
}, {
	Reason: podevent.InvalidSpec, Status: "False", On: "NetworkGrant",
	Meaning: "The NetworkGrant has an invalid field.",
	Remedy:  "Correct the field that the message names.",
}, {
	Reason: podevent.UnknownNetwork, Status: "False", On: "NetworkGrant",
	Meaning: "No NAD defines the network that the NetworkGrant names.",
	Remedy:  "Create the network, or [correct its name](grants.md#name-the-network) in the NetworkGrant.",
}, {
	Reason: podevent.ConflictingGrant, Status: "False", On: "NetworkGrant",
	Meaning: "The NetworkGrant has no effect, because it [contradicts](grants.md#mistakes) another NetworkGrant for static addresses.",
	Remedy:  "Correct one of the two NetworkGrants that the message names.",
}}
