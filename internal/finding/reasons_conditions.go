// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"

var networkConditions = []Row{{
	Reason: podevent.NetworkAttachmentDefinitionCreated, Status: "True", On: "ClusterUserDefinedNetwork",
	Meaning: "Every selected namespace has its NAD.",
	Remedy:  "Nothing.",
}, {
	Reason: podevent.NetworkAttachmentDefinitionDeleted, Status: "False", On: "ClusterUserDefinedNetwork",
	Meaning: "A NAD was deleted and has not been recreated yet.",
	Remedy:  "Delete the pods that use it, then briefly exclude its namespace from `namespaceSelector`.",
}, {
	Reason: podevent.NetworkAttachmentDefinitionSyncError, Status: "False", On: "ClusterUserDefinedNetwork",
	Meaning: "A NAD can't be created or updated.",
	Remedy:  "Read the message. Usually, an unrelated NAD already has that name.",
}, {
	Reason: podevent.NetworkNotServed, Status: "False", On: "ClusterUserDefinedNetwork",
	Meaning: "ovn-dhcp-ipam does not support this kind of network.",
	Remedy:  "Use the `Localnet` topology with `ipam.mode: DHCP`, or a NAD for a [layer2 network](../guides/layer2.md). Other networks need OVN-Kubernetes.",
}}

var policyConditions = []Row{{
	Reason: podevent.Success, Status: "True", On: "MultiNetworkPolicy, NetworkQoS",
	Meaning: "The rules are in OVN's northbound database. Those of a NetworkQoS are there only while a selected pod has an address.",
	Remedy:  "Nothing.",
}, {
	Reason: podevent.Failed, Status: "False", On: "MultiNetworkPolicy, NetworkQoS",
	Meaning: "The object has a problem. The message lists the reason and the message of each of its Events.",
	Remedy:  "Look up those reasons on this page.",
}}

var grantConditions = []Row{{
	Reason: podevent.Granted, Status: "True", On: "NetworkGrant",
	Meaning: "The grant is in effect. The message names its namespaces, and those of them that don't exist. It also says if audit mode selects no workload.",
	Remedy:  "Nothing.",
}, {
	Reason: podevent.InvalidSpec, Status: "False", On: "NetworkGrant",
	Meaning: "The grant has a mistake that the API server can't find.",
	Remedy:  "Correct the field that the message names.",
}, {
	Reason: podevent.UnknownNetwork, Status: "False", On: "NetworkGrant",
	Meaning: "No NAD defines the grant's network, or the NAD that it names doesn't.",
	Remedy:  "Create the network, or [correct its name](grants.md#name-the-network).",
}, {
	Reason: podevent.ConflictingGrant, Status: "False", On: "NetworkGrant",
	Meaning: "The grant [contradicts](grants.md#mistakes) one that takes precedence, the annotation or the flag.",
	Remedy:  "Correct one of the two.",
}}
