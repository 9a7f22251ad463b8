// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"

var checkFindings = []Row{{
	Reason: podevent.InterfaceBroken, Subject: Workload, Impact: Outage,
	Place: PlaceInterface, Rechecked: ByNode, Traits: CutsOff, breaks: theInterface, followsFrom: theRow,
	Meaning: "The pod's interface or its Open vSwitch port is down, missing or modified.",
	Remedy:  "Repair the interface or Open vSwitch port that `trace` names. If that fails, recreate the pod.",
}, {
	Reason: podevent.RenewalNotSent, Subject: Workload, Impact: AtRisk,
	Place: PlaceLease, Rechecked: ByNode, breaks: theWay, followsFrom: theInterface,
	Meaning: "The node can't send the request that renews a pod's lease, so the pod will lose its address.",
	Remedy:  "Fix the error that keeps the node from sending, or look for a packet filter in the pod; the DHCP server is not the cause.",
}, {
	Reason: podevent.DHCPRenewalUnanswered, Subject: Workload, Impact: AtRisk,
	Place: PlaceLease, Traits: WhileLeased, breaks: theServer, followsFrom: onTheNode | theWay,
	Meaning: "The DHCP server [doesn't answer requests to renew a lease](diagnostics.md#leases) that is still valid.",
	Remedy:  "Before the lease ends, check the DHCP server and the path to it.",
}, {
	Reason: podevent.DHCPNoLease, Subject: Workload, Impact: Outage,
	Place: PlaceLease, Traits: WhileUnleased, breaks: theAddress, followsFrom: onTheNode | theWay | theServer,
	Meaning: "A VM's guest keeps asking for a DHCP lease, and gets none.",
	Remedy:  "Look for the VM's MAC address in the DHCP server's log.",
}, {
	Reason: podevent.DHCPLeaseOverdue, Subject: Workload, Impact: AtRisk,
	Place: PlaceLease, Traits: WhileLeased, breaks: theServer, followsFrom: onTheNode | theWay,
	Meaning: "A VM's lease has expired while the DHCP server doesn't answer. The VM may use its expired address for as long as the DHCP server is silent.",
	Remedy:  "Check the DHCP server and the path to it.",
}, {
	Reason: podevent.NoGatewayNode, Subject: Network, Impact: Outage, Place: PlaceGatewayNode, Rechecked: ByController, breaks: theUplink, followsFrom: theUpdates,
	Meaning: "A layer2 or layer3 network is cut off from the physical network, because none of its gateway nodes works.",
	Remedy:  "Check ovn-controller and `ovn-bridge-mappings` on the gateway nodes, or list other nodes in the NAD's `ipam.relay.nodes`.",
}, {
	Reason: podevent.NetworkNotFound, Subject: Network, Impact: AtRisk, Place: PlaceNetwork, breaks: theUpdates, followsFrom: theNAD, Traits: TenantInput,
	Meaning:     "The pod asks for a NAD that doesn't exist.",
	Remedy:      "Create the NAD, or correct its name in the pod's annotation `k8s.v1.cni.cncf.io/networks`.",
	GuestRemedy: "Create the NAD, or correct `networkName` in the VM.",
}, {
	Reason: podevent.NodeDaemonNotReady, Subject: Node, Impact: AtRisk, Place: PlaceDaemon, Rechecked: ByNode, breaks: theDaemon | theADD,
	Meaning: "The node daemon on the pod's node is missing or [not ready](../operations/monitoring.md#ovndhcpdependencyfailing).",
	Remedy:  "Read the log and the Events of the daemon's pod. If the node has no daemon pod, check the DaemonSet's nodeSelector and tolerations.",
}, {
	Reason: podevent.ControllerNotReady, Subject: Node, Impact: AtRisk,
	Place: PlaceController, Rechecked: ByController, Traits: BlocksStarts, breaks: theUpdates, followsFrom: theNodeObject,
	Meaning: "The controller is down or not ready, so changes may not reach OVN.",
	Remedy:  "Read the log and the Events of the controller's pod.",
}, {
	Reason: podevent.DaemonNotReady, Subject: Daemon, Impact: AtRisk,
	Meaning: "An optional daemon of ovn-dhcp-ipam, such as `ovn-dhcp-ipam-services`, is down or not ready.",
	Remedy:  "Read the log and the Events of [that daemon's pod](../operations/troubleshooting.md#the-daemons-dont-start).",
}, {
	Reason: podevent.NodeNotReady, Subject: Node, Impact: Outage, Place: PlaceDaemon, Rechecked: ByNode, breaks: everyPart,
	Meaning: "The Node is not ready, so its workloads are down, or their state is unknown.",
	Remedy:  "Check the node's power, its network and its kubelet.",
}, {
	Reason: podevent.AdmissionPolicyMissing, Subject: Installation, Impact: AtRisk,
	Meaning: "One of the installation's ValidatingAdmissionPolicies or its binding is missing, or the binding denies nothing. Tenants or daemons may then make changes that the policy would refuse.",
	Remedy:  "Apply the manifests again, or run `helm upgrade` with the same values.",
}, {
	Reason: podevent.AnnotationKeyDenied, Subject: Installation, Impact: AtRisk,
	Meaning: "The installation's admission policy doesn't let the daemons write the pod annotation that they use, so new pods can't start.",
	Remedy:  "Set the chart value `annotationKey` to the annotation that the daemons use, or add the kustomize component `shared-annotation`.",
}, {
	Reason: podevent.InvalidNetworkSelection, Subject: Workload, Impact: AtRisk, Traits: TenantInput,
	Meaning: "The pod's annotation `k8s.v1.cni.cncf.io/networks` can't be read, or the pod names a node that can't have its network.",
	Remedy:  "Correct the pod's manifest, and recreate the pod.",
}, {
	Reason: podevent.PodNotRunning, Subject: Workload, Impact: Advice, Traits: NothingAttached,
	Meaning: "The pod that you traced doesn't exist, has ended, or isn't scheduled yet.",
	Remedy:  "Check the pod's name and namespace. For a pending pod, run `kubectl describe pod`.",
}, {
	Reason: podevent.PodStarting, Subject: Workload, Impact: Advice, Traits: NothingAttached,
	Meaning: "The pod is still starting, and has no address yet.",
	Remedy:  "Wait for the pod to start, and run `trace` again.",
}, {
	Reason: podevent.TraceMisdirected, Subject: Workload, Impact: Advice, Traits: NothingAttached,
	Meaning: "`trace` was given the socket of the wrong node, or a NAD that doesn't exist.",
	Remedy:  "Correct the flag `--network` or `--node-socket` of `trace`, or run it on the pod's node.",
}, {
	Reason: podevent.NoNodeForNetwork, Subject: Workload, Impact: Outage, Traits: NothingAttached,
	Meaning: "The pod [can't be scheduled](../guides/scheduling.md), because no suitable node reaches all of its networks.",
	Remedy:  "Connect more nodes to the pod's networks, or repair the nodes that have lost a network. `kubectl ovn-dhcp trace` shows which network each node lacks.",
}, {
	Reason: podevent.ResourceNotRequested, Subject: Workload, Impact: Advice,
	Meaning: "The pod doesn't request the [extended resource that its NAD names](../guides/scheduling.md), so the scheduler may choose a node without that network.",
	Remedy:  "Add the NAD's extended resource to a container's `resources.limits`, or install the network resources injector. For a VM, `kubectl ovn-dhcp trace` shows how to request the NAD's extended resource.",
}, {
	Reason: podevent.AwaitsMigration, Subject: Workload, Impact: Advice,
	Meaning: "A VM's NIC, such as a hot-plugged one, won't work until the VM has migrated.",
	Remedy:  "Wait for the migration. If KubeVirt doesn't migrate the VM after you hot-plug a NIC, run `virtctl migrate`.",
}, {
	Reason: podevent.OpenVSwitchUnavailable, Subject: Node, Impact: AtRisk, breaks: thePort | theRow | theInterface,
	Meaning: "The node daemon can't use Open vSwitch.",
	Remedy:  "Check that ovsdb-server and ovs-vswitchd are running on the node, and read their logs.",
}, {
	Reason: podevent.OVNControllerUnavailable, Subject: Node, Impact: AtRisk, breaks: theADD | thePort | theRow,
	Meaning: "New pods can't start on the node, because its ovn-controller is stopped, disconnected or misconfigured.",
	Remedy:  "Check the node's ovn-controller and its log, and `ovn-remote` and `system-id` in Open vSwitch's `external_ids`.",
}, {
	Reason: podevent.NorthdUnavailable, Subject: Node, Impact: AtRisk, Traits: BlocksStarts, breaks: theUpdates,
	Meaning: "New pods can't start, because ovn-northd isn't working.",
	Remedy:  "Check that ovn-northd is running, and read its log.",
}, {
	Reason: podevent.NorthboundUnavailable, Subject: Node, Impact: AtRisk, Traits: BlocksStarts, breaks: theUpdates,
	Meaning: "New pods can't start, because the controller can't reach OVN's northbound database.",
	Remedy:  "Check the northbound database's ovsdb-server, and the controller's `--nb`.",
}, {
	Reason: podevent.SouthboundUnavailable, Subject: Node, Impact: AtRisk, breaks: theUpdates,
	Meaning: "The controller can't reach OVN's southbound database.",
	Remedy:  "Check the southbound database's ovsdb-server, and the controller's `--sb`.",
}, {
	Reason: podevent.PluginNotInstalled, Subject: Node, Impact: AtRisk, breaks: theADD, followsFrom: theDaemon,
	Meaning: "The container runtime can't find the CNI plugin on the node.",
	Remedy:  "Set the chart value `paths.cniBin` to the runtime's plugin directory. If it is right, restart the node daemon's pod, which installs the plugin.",
}, {
	Reason: podevent.PortOutOfDate, Subject: Workload, Impact: Outage, Place: PlaceSecurity, breaks: thePort, followsFrom: theUpdates | thePort | theAddress,
	Meaning: "The pod's OVN port is missing, or lacks one of the pod's addresses.",
	Remedy:  "Check that the controller and ovn-northd are running, and read their logs and the pod's Events.",
}, {
	Reason: podevent.IsolatedByPolicy, Subject: Workload, Impact: Advice,
	Meaning: "MultiNetworkPolicies deny all of the pod's incoming or outgoing connections.",
	Remedy:  "Unless the pod should be isolated, add a rule to a policy that selects it.",
}, {
	Reason: podevent.UndeclaredPort, Subject: Workload, Impact: Advice,
	Meaning: "A policy's [named port](../guides/policies.md#named-ports) allows no traffic, because no destination pod declares a port of that name.",
	Remedy:  "Correct the port's name or protocol in the MultiNetworkPolicy, or declare the port in a container.",
}, {
	Reason: podevent.DropsUnknown, Subject: Workload, Impact: Advice,
	Meaning: "The node can't observe which of the pod's packets OVN drops.",
	Remedy:  "On the pod's node, fix the error that the message quotes.",
}, {
	Reason: podevent.NoAddressSeen, Subject: Workload, Impact: Advice, followsFrom: anyPart,
	Meaning: "The pod or VM seems to have no IPv4 address or no IPv6 address, because the node has not seen it use one.",
	Remedy:  "If the interface needs an address, check the guest's DHCP client or the IPv6 router.",
}, {
	Reason: podevent.AddressChanging, Subject: Workload, Impact: Advice, followsFrom: anyPart,
	Meaning: "A VM has released its address, or may be taking another address.",
	Remedy:  "If the VM has no address after a minute, check its DHCP client.",
}, {
	Reason: podevent.ClaimUnanswered, Subject: Workload, Impact: Outage, breaks: theAddress,
	Meaning: "A VM's guest has a static address, and the controller has not yet [allowed the VM to use it](../guides/import-vms.md).",
	Remedy:  "Read the controller's log, and check that it may watch and create Leases in its namespace.",
}, {
	Reason: podevent.FirstLeaseSlow, Subject: Workload, Impact: Advice, followsFrom: anyPart,
	Meaning: "The pod waited ten seconds or more for its first lease.",
	Remedy:  "Look for the pod's first requests in the DHCP server's log. If they are missing, make the node's switch port an edge port (portfast).",
}, {
	Reason: podevent.RestartNeeded, Subject: Workload, Impact: Outage, breaks: theAddress,
	Meaning:     "The NAD or the pod's annotations have changed in a way that doesn't apply to a running pod.",
	Remedy:      "Recreate the pod.",
	GuestRemedy: "Restart the VM.",
}, {
	Reason: podevent.NetworkMoved, Subject: Network, Impact: Advice,
	Meaning: "An edit of the NAD has moved the running pod or VM to another VLAN or physical network.",
	Remedy:  "Check that the nodes' switch ports have the NAD's new VLAN. If the NAD's new VLAN has another subnet, restart the workload.",
}, {
	Reason: podevent.StationNotBound, Subject: Workload, Impact: Advice, followsFrom: anyPart,
	Meaning: "A [DHCP client behind a VM's NIC](../guides/appliances.md#bridge-further-stations), such as a nested VM, has no access to the network.",
	Remedy:  "Fix the cause that `trace` names.",
}, {
	Reason: podevent.AuditPending, Subject: Workload, Impact: Advice,
	Meaning: "A NetworkGrant puts the pod in [audit mode](../guides/audit-mode.md), but the node still enforces port security.",
	Remedy:  "If audit mode doesn't take effect, read the node daemon's log. Audit mode needs nftables, and doesn't work with SR-IOV.",
}, {
	Reason: podevent.AuditNotReady, Subject: Workload, Impact: Advice,
	Meaning: "A pod or VM in audit mode has sent frames that port security would drop.",
	Remedy:  "Before you turn audit mode off, review and apply the NetworkGrants that `kubectl ovn-dhcp audit -o yaml` proposes.",
}, {
	Reason: podevent.NoSubnetRoute, Subject: Workload, Impact: Advice,
	Meaning: "The pod has no route to its own IPv4 subnet.",
	Remedy:  "Restore the pod's route to its subnet, or recreate the pod.",
}, {
	Reason: podevent.CNICheckFails, Subject: Workload, Impact: AtRisk, followsFrom: anyPart | theUpdates | thePort,
	Meaning: "The pod's interface, routes or Open vSwitch port have changed since the pod started.",
	Remedy:  "Read the node daemon's log. If the error persists, recreate the pod.",
}, {
	Reason: podevent.BandwidthNotEnforced, Subject: Workload, Impact: Advice,
	Meaning: "The node doesn't enforce the pod's limit on outgoing bandwidth.",
	Remedy:  "Check that the node has Open vSwitch's kernel datapath and the modules `sch_ingress`, `cls_matchall`, `cls_basic` and `act_police`. Then recreate the pod.",
}, {
	Reason: podevent.NodePortsDiverted, Subject: Workload, Impact: Advice,
	Meaning: "A Service's [node port](limits.md#node-ports) intercepts packets that are meant for the pod or VM.",
	Remedy:  "Use another TCP or UDP port in the workload, change the Service's `nodePort`, or map the network to another Open vSwitch bridge.",
}, {
	Reason: podevent.DHCPScopeMismatch, Subject: Network, Impact: AtRisk, Event: "Warning", On: "Pod", breaks: theServer,
	Meaning: "The DHCP server offers a subnet or gateway that differs from that of the layer2 network, or of the node on a layer3 network.",
	Remedy:  "Make the DHCP server's scope and reservations agree with the NAD's `subnets` and gateway. dnsmasq needs the netmask in `dhcp-range`.",
}, {
	Reason: podevent.NextHopSilent, Subject: Network, Impact: AtRisk, breaks: theWay, followsFrom: onTheNode,
	Meaning: "A gateway, or the `nextHop` or DHCP server of a layer2 or layer3 network, doesn't answer ARP.",
	Remedy:  "Check that the gateway or DHCP server is up and has the expected address. Check that the nodes' switch ports have the VLAN.",
}, {
	Reason: podevent.ZoneUnreachable, Subject: Network, Impact: Outage, breaks: theUplink,
	Meaning: "A layer2 or layer3 network doesn't reach some nodes, because there is no tunnel to their OVN zone.",
	Remedy:  "[Set up OVN's interconnect](../guides/layer2.md#zones) between the nodes. If your cluster runs OVN-Kubernetes, look for errors in the log of ovnkube-controller.",
}, {
	Reason: podevent.PacketNotSent, Subject: Workload, Impact: Advice, followsFrom: anyPart,
	Meaning: "A test packet of `trace --packet` doesn't leave the pod.",
	Remedy:  "Check the pod's routes and packet filters.",
}, {
	Reason: podevent.PacketDropped, Subject: Workload, Impact: Outage, followsFrom: anyPart,
	Meaning: "OVN drops a test packet of `trace --packet`.",
	Remedy:  "Correct the network policy or address that `trace` names as the cause of the drop.",
}, {
	Reason: podevent.PacketUnanswered, Subject: Workload, Impact: Advice, followsFrom: anyPart,
	Meaning: "A test packet of `trace --packet` leaves the pod, but gets no reply.",
	Remedy:  "Check the host that should answer the test packet, and the switches on the way.",
}, {
	Reason: podevent.CheckWarned, Subject: Workload, Impact: Advice, followsFrom: anyPart,
	Meaning: "One of the checks of `trace` has given a warning.",
	Remedy:  "Follow the advice that `trace` prints below its warning.",
}, {
	Reason: podevent.NoWorkloadStarts, Subject: Workload, Impact: Outage, followsFrom: anyPart,
	Meaning: "All new pods on one node and VLAN fail to start.",
	Remedy:  "Fix the cause that `kubectl ovn-dhcp health` names for the pods that can't start.",
}}
