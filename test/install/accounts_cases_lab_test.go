//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
)

const (
	inPlace      = "in-place"
	beside       = "beside-ovn-kubernetes"
	interconnect = "interconnect"

	networkStatus = "k8s.v1.cni.cncf.io/network-status"
)

// The paths of TestForbiddenWrites.
const (
	nearPod        = "/api/v1/namespaces/default/pods/near/status"
	farPod         = "/api/v1/namespaces/default/pods/far/status"
	ownNode        = "/api/v1/nodes/n1/status"
	events         = "/api/v1/namespaces/default/events"
	configMaps     = "/api/v1/namespaces/" + namespace + "/configmaps"
	settings       = configMaps + "/ovn-dhcp-ipam-installation"
	leases         = "/apis/coordination.k8s.io/v1/namespaces/" + namespace + "/leases"
	endpointSlices = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
	nads           = "/apis/k8s.cni.cncf.io/v1/namespaces/default/network-attachment-definitions"
	networks       = "/apis/k8s.ovn.org/v1/clusteruserdefinednetworks"
	definitions    = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
)

// targets are the objects that exist before the attempts.
var targets = []struct{ path, body string }{
	{"/api/v1/nodes", `{metadata: {name: n1, labels: {kept: "yes"}, annotations: {kept: "yes"}}, status: {capacity: {cpu: 2}}}`},
	{"/api/v1/nodes", named("n2")},
	{leases, nodeLease("n1")},
	{leases, nodeLease("n2")},
	{leases, named("ovn-dhcp-ipam-controller")},
	{leases, named("ovn-dhcp-ipam-services")},
	{events, event("of-kubelet", "kubelet")},
	{events, event("of-controller", "ovn-dhcp-ipam-controller")},
	{endpointSlices, endpointSlice("theirs", "other")},
	{endpointSlices, endpointSlice("ours", "ovn-dhcp-ipam")},
	{nads, generatedNAD("lan", "ovn-k8s-cni-overlay")},
	{nads, `{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {name: theirs}, spec: {config: '{"type":"macvlan"}'}}`},
	{networks, networkObject("lan", "labels: {}")},
	{networks, networkObject("applied", `annotations: {kubectl.kubernetes.io/last-applied-configuration: "{}"}`)},
}

// otherKinds is the row of security.md that checkWritableKinds tries.
const otherKinds = "No daemon can write a kind of object that is not listed for its account."

// forbiddenWrites has the attempts for each other row, in each form.
var forbiddenWrites = map[string]func(form string) []attempt{
	"The node daemon and the controller can change nothing in a pod except the annotations that are listed for their accounts.": func(string) (all []attempt) {
		for _, account := range []string{"node", "controller"} {
			all = append(all, []attempt{
				{account, "patch", nearPod, annotated(ownAnnotation), ""},
				{account, "patch", nearPod, annotated("other"), "of the annotations only"},
				{account, "patch", nearPod, `metadata: {annotations: {kept: null}}`, "of the annotations only"},
				{account, "patch", nearPod, `metadata: {labels: {a: b}}`, "nor labels"},
				{account, "patch", nearPod, `metadata: {finalizers: [a.example/b]}`, "nor finalizers"},
				{account, "patch", nearPod, `metadata: {finalizers: [a.example/b, a.example/b]}`, "nor finalizers"},
				{account, "patch", nearPod, `metadata: {labels: {a: b}, managedFields: [{}]}`, "nor labels"},
				{account, "apply", nearPod, `{apiVersion: v1, kind: Pod, metadata: {labels: {a: b}}}`, "nor labels"},
				{account, "apply", nearPod, `{apiVersion: v1, kind: Pod, metadata: {labels: {a: null}}}`, "nor labels"},
				{account, "patch", nearPod, `metadata: {annotations: {kept: "no"}}`, "of the annotations only"},
				{account, "patch", nearPod, `status: {phase: Failed}`, "neither status"},
			}...)
		}
		return append(all,
			attempt{"node", "patch", nearPod, annotated(networkStatus), ""},
			attempt{"controller", "patch", nearPod, annotated(networkStatus), "of the annotations only"},
		)
	},
	"Alongside OVN-Kubernetes, the daemons can't write its pod annotation, unless the installation [shares it](../installation/ovn-kubernetes.md#the-annotations-key).": func(form string) []attempt {
		refusal := "only the annotation " + ownAnnotation
		if form == inPlace {
			refusal = ""
		}
		return []attempt{
			{"node", "patch", nearPod, annotated(annotation), refusal},
			{"controller", "patch", nearPod, annotated(annotation), refusal},
		}
	},
	"A daemon that runs on every node can't annotate the pods of other nodes.": func(form string) []attempt {
		refusal := ""
		if form == interconnect {
			refusal = "another node"
		}
		return []attempt{
			{"node", "patch", farPod, annotated(ownAnnotation), "another node"},
			{"node", "patch", farPod, annotated(networkStatus), "another node"},
			{"controller", "patch", farPod, annotated(ownAnnotation), refusal},
		}
	},
	"A node daemon can't change another Node, or any unlisted field of its own Node.": func(string) []attempt {
		const resource = `status: {capacity: {ovn-dhcp-ipam.io/physnet.7: 1}}`
		return []attempt{
			{"node", "patch", ownNode, resource, ""},
			{"node", "patch", ownNode, annotated("ovn-dhcp-ipam/node-addresses"), ""},
			{"node", "patch", "/api/v1/nodes/n2/status", resource, "another node"},
			{"node", "patch", "/api/v1/nodes/n2/status", annotated("ovn-dhcp-ipam/node-addresses"), "another node"},
			{"node", "patch", ownNode, annotated("ovn-dhcp-ipam/protect-addresses"), "of the annotations only"},
			{"node", "patch", ownNode, `metadata: {annotations: {kept: null}}`, "of the annotations only"},
			{"node", "patch", ownNode, `metadata: {labels: {a: b}}`, "of the labels only"},
			{"node", "patch", ownNode, `metadata: {labels: {kept: null}}`, "of the labels only"},
			{"node", "patch", ownNode, `metadata: {labels: {kept: "no"}}`, "of the labels only"},
			{"node", "patch", ownNode, `metadata: {finalizers: [a.example/b]}`, "neither finalizers"},
			{"node", "patch", ownNode, `status: {phase: Terminated}`, "of the status only"},
			{"node", "patch", ownNode, `status: {capacity: {cpu: 1, ovn-dhcp-ipam.io/physnet.7: 1}}`, "of the status only"},
			{"node", "patch", ownNode, `status: {capacity: null, allocatable: {ovn-dhcp-ipam.io/physnet.7: 1}}`, "of the status only"},
			{"node", "patch", ownNode, `status: {allocatable: {example.com/gpu: 1}}`, "of the status only"},
			{"node", "patch", ownNode, `status: {conditions: [{type: Ready, status: "False"}]}`, "of the status only"},
		}
	},
	"No daemon can write another account's Lease object, or copy its labels.": func(string) []attempt {
		const (
			ofNode   = `metadata: {labels: {answered.ovn-dhcp-ipam.io/physnet.7: ""}}`
			ofRecord = `metadata: {labels: {ovn-dhcp-ipam/adopted-address: "true"}}`
		)
		return []attempt{
			{"node", "patch", leases + "/network-tests-n1", ofNode, ""},
			{"node", "patch", leases + "/network-tests-n1", `metadata: {finalizers: [a.example/b]}`, "no finalizer"},
			{"node", "patch", leases + "/network-tests-n1", `metadata: {finalizers: [a.example/b], ` + untracked("coordination.k8s.io/v1") + `}`, "no finalizer"},
			{"node", "patch", leases + "/network-tests-n1", withSecondOwner("2"), "no other owner"},
			{"node", "patch", leases + "/network-tests-n1", withSecondOwner(`a"b`), "no other owner"},
			{"node", "patch", leases + "/network-tests-n1", ofRecord, "labels of the controllers"},
			{"node", "patch", leases + "/network-tests-n2", ofNode, "of its own node"},
			{"node", "delete", leases + "/network-tests-n2", "", "of its own node"},
			{"node", "delete", leases + "/ovn-dhcp-ipam-controller", "", "of its own node"},
			{"node", "create", leases, named("adopted-lan-192.0.2.10-0"), "of its own node"},
			{"controller", "create", leases, named("adopted-lan-192.0.2.10-0"), ""},
			{"controller", "update", leases + "/ovn-dhcp-ipam-controller", ofRecord, ""},
			{"controller", "update", leases + "/ovn-dhcp-ipam-controller", ofNode, "labels of the nodes"},
			{"controller", "create", leases, nodeLease("n3"), "its elections and records"},
			{"controller", "update", leases + "/network-tests-n1", annotated("a"), "its elections and records"},
			{"controller", "delete", leases + "/network-tests-n2", "", "its elections and records"},
			{"controller", "delete", leases + "/ovn-dhcp-ipam-services", "", "its elections and records"},
			{"services", "update", leases + "/ovn-dhcp-ipam-services", `spec: {holderIdentity: a}`, ""},
			{"services", "update", leases + "/ovn-dhcp-ipam-services", ofRecord, "labels of the other daemons"},
			{"services", "update", leases + "/ovn-dhcp-ipam-services", ofNode, "labels of the other daemons"},
			{"services", "update", leases + "/ovn-dhcp-ipam-controller", ofRecord, byRole},
			{"services", "create", leases, named("adopted-lan-192.0.2.10-0"), "creates only the Lease"},
		}
	},
	"No daemon can create or change an Event in another program's name.": func(string) (all []attempt) {
		const refusal = "only Events whose source is"
		for _, account := range []string{"node", "controller", "services"} {
			all = append(all,
				attempt{account, "create", events, event("new", "ovn-dhcp-ipam-"+account), ""},
				attempt{account, "create", events, event("new", "kubelet"), refusal},
			)
		}
		return append(all, []attempt{
			{"node", "create", events, event("new", "ovn-dhcp-ipam-controller"), refusal},
			{"controller", "patch", events + "/of-controller", `count: 2`, ""},
			{"controller", "patch", events + "/of-kubelet", `source: {component: ovn-dhcp-ipam-controller}`, refusal},
			{"services", "patch", events + "/of-controller", `count: 2`, refusal},
		}...)
	},
	"The controller can't change the ConfigMap `ovn-dhcp-ipam-installation`, except to record the chart value `annotationKey`.": func(form string) []attempt {
		const refusal = "only annotation-key may be changed"
		all := []attempt{{"controller", "create", configMaps, named("ovn-databases"), "only the ConfigMap"}}
		if form == inPlace {
			return all
		}
		return append(all, []attempt{
			{"controller", "update", settings, record(annotation), "can't replace the recorded key"},
			{"controller", "update", settings, `data: {annotation-key: ""}`, "can't replace the recorded key"},
			{"controller", "update", settings, `data: {ovn-kubernetes: removed}`, refusal},
			{"controller", "update", settings, `immutable: true`, refusal},
			{"controller", "update", settings, `metadata: {finalizers: [a.example/b]}`, refusal},
			{"controller", "delete", settings, "", byRole},
		}...)
	},
	"The controller can't write a NetworkAttachmentDefinition for another CNI plugin, or one that isn't marked as generated.": func(form string) []attempt {
		if form != inPlace {
			return nil // checkWritableKinds shows that no role allows it.
		}
		const (
			foreign = "of ClusterUserDefinedNetworks"
			plugin  = "only DHCP networks of the plugin type"
		)
		valid := generatedNAD("new", "ovn-k8s-cni-overlay")
		with := func(field string) string { return strings.Replace(valid, `\"vlanID\"`, field+`,\"vlanID\"`, 1) }
		return []attempt{
			{"controller", "create", nads, valid, ""},
			{"controller", "update", nads + "/lan", `metadata: {finalizers: null}`, ""},
			{"controller", "delete", nads + "/lan", "", ""},
			{"controller", "create", nads, strings.Replace(valid, `"name":"new"`, `"name":"other"`, 1), foreign},
			{"controller", "update", nads + "/theirs", `metadata: {labels: {k8s.ovn.org/user-defined-network: ""}}`, foreign},
			{"controller", "create", nads, regexp.MustCompile(`"ownerReferences":\[.*?\]`).ReplaceAllString(valid, `"ownerReferences":null`), "that own them"},
			{"controller", "delete", nads + "/theirs", "", foreign},
			{"controller", "update", nads + "/lan", `spec: {config: '{"type":"host-device"}'}`, plugin},
			{"controller", "update", nads + "/lan", `spec: null`, plugin},
			{"controller", "create", nads, generatedNAD("new", "macvlan"), plugin},
			{"controller", "create", nads, strings.Replace(valid, `\"type\":\"dhcp\"`, `\"type\":\"static\"`, 1), plugin},
			{"controller", "create", nads, with(`\"Type\":\"macvlan\"`), plugin},
			{"controller", "create", nads, with(`\"\\u0074ype\":\"macvlan\"`), plugin},
			{"controller", "create", nads, with(`\"plugins\":[{\"type\":\"macvlan\"}]`), plugin},
			{"controller", "create", nads, with(`\"role\":\"\\\\\",\"type\":\"macvlan\"`), plugin},
			{"controller", "create", nads, with(`\"allowDHCPServer\":true`), plugin},
		}
	},
	"The controller can't change a ClusterUserDefinedNetwork, except for its status and the controller's finalizer.": func(form string) []attempt {
		if form != inPlace {
			return nil
		}
		const refusal = "only its own finalizer"
		return []attempt{
			{"controller", "patch", networks + "/lan", `metadata: {finalizers: [` + cudn.Finalizer + `]}`, ""},
			{"controller", "patch", networks + "/lan", `metadata: {finalizers: [a.example/b]}`, refusal},
			{"controller", "patch", networks + "/lan", `spec: {namespaceSelector: {matchLabels: {a: c}}}`, refusal},
			{"controller", "patch", networks + "/lan", annotated(cudn.AnnotationLearn), refusal},
			{"controller", "patch", networks + "/lan", `metadata: {labels: {a: b}}`, refusal},
			{"controller", "patch", networks + "/lan", `metadata: {labels: {a: b}, managedFields: [{}]}`, refusal},
			{"controller", "patch", networks + "/lan", `metadata: {labels: {a: b},
  managedFields: [{manager: a, operation: Update, apiVersion: k8s.ovn.org/v1, fieldsType: FieldsV1, fieldsV1: {"f:spec": {}}}]}`, refusal},
			{"controller", "patch", networks + "/lan", `metadata: {labels: {a: b}, ` + untracked("k8s.ovn.org/v1") + `}`, refusal},
			// The API server itself rewrites this annotation, after it has tracked the request.
			{"controller", "apply as kubectl", networks + "/applied", `{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {finalizers: [` + cudn.Finalizer + `]}}`, refusal},
		}
	},
	"No daemon can change a CRD that is not listed for its account, or any CRD's owner or conversion webhook.": func(form string) []attempt {
		const (
			ofGrants   = definitions + "/networkgrants.ovn-dhcp-ipam.io"
			ofPolicies = definitions + "/multi-networkpolicies.k8s.cni.cncf.io"
			ofNADs     = definitions + "/network-attachment-definitions.k8s.cni.cncf.io"
		)
		change := annotated("a")
		installer := "controller"
		if form == interconnect {
			installer = "crd"
		}
		const webhook = `spec: {conversion: {strategy: Webhook, webhook: {conversionReviewVersions: [v1], clientConfig: {service: {namespace: a, name: b}}}}}`
		return append(map[string][]attempt{
			inPlace:      {{"controller", "patch", ofPolicies, change, ""}, {"controller", "patch", ofNADs, change, byRole}},
			beside:       {{"controller", "patch", ofGrants, change, ""}, {"controller", "patch", ofPolicies, change, byRole}},
			interconnect: {{"crd", "patch", ofGrants, change, ""}, {"crd", "patch", ofPolicies, change, byRole}, {"controller", "patch", ofGrants, change, byRole}},
		}[form],
			// The admission plugin OwnerReferencesPermissionEnforcement, which is off by default, rejects this before the policy does.
			attempt{installer, "patch", ofGrants, `metadata: {ownerReferences: [{apiVersion: v1, kind: Node, name: gone, uid: "1"}]}`, "owner"},
			attempt{installer, "patch", ofGrants, webhook, "neither the owner"},
		)
	},
	"The daemon for Services can't change the EndpointSlices of other programs.": func(string) []attempt {
		const refusal = "writes only EndpointSlices"
		return []attempt{
			{"services", "create", endpointSlices, endpointSlice("new", "ovn-dhcp-ipam"), ""},
			{"services", "delete", endpointSlices + "/ours", "", ""},
			{"services", "create", endpointSlices, endpointSlice("new", "other"), refusal},
			{"services", "update", endpointSlices + "/theirs", endpointSlice("theirs", "ovn-dhcp-ipam"), refusal},
			{"services", "update", endpointSlices + "/ours", endpointSlice("ours", "other"), refusal},
			{"services", "delete", endpointSlices + "/theirs", "", refusal},
		}
	},
}

// beforeRecord are the attempts of a controller that finds no record of the key.
var beforeRecord = []attempt{
	{"controller", "create", configMaps, record(annotation), ""},
	{"controller", "create", configMaps, `{metadata: {name: ovn-dhcp-ipam-installation, labels: {added-by: webhook}}, data: {annotation-key: ` + annotation + `}}`, ""},
	{"controller", "create", configMaps, record("example.com/key"), "can't replace the recorded key"},
	{"controller", "create", configMaps, `{metadata: {name: ovn-dhcp-ipam-installation}, data: {ovn-kubernetes: removed}}`, "only annotation-key"},
	{"controller", "create", configMaps, `{data: {annotation-key: ` + annotation + `},
  metadata: {name: ovn-dhcp-ipam-installation, ownerReferences: [{apiVersion: v1, kind: Node, name: gone, uid: "1"}]}}`, "only annotation-key"},
	{"controller", "create", configMaps, `{data: {annotation-key: ` + annotation + `},
  metadata: {name: ovn-dhcp-ipam-installation, finalizers: [a.example/b], ` + untracked("v1") + `}}`, "only annotation-key"},
}

// optionalRights are the requests of the features that the values below "rights" turn off.
func optionalRights(refusal string) []attempt {
	return []attempt{
		{"node", "get", "/apis/resource.k8s.io/v1/resourceslices", "", refusal},
		{"node", "get", "/apis/kubevirt.io/v1/namespaces/default/virtualmachineinstances/vm", "", refusal},
		{"node", "get", nads, "", refusal},
		{"node", "get", leases, "", refusal},
		{"node", "delete", leases + "/network-tests-n1", "", refusal},
	}
}

// ownNamespace marks a right that holds only in the installation's namespace.
const ownNamespace = " in its namespace"

// writableKinds returns the writes that each account's roles allow on objects with any name.
func writableKinds(form string) map[string]sets.Set[string] {
	kinds := map[string]sets.Set[string]{
		"node": sets.New("patch pods/status", "patch nodes/status", "create events", "create tokenreviews", "create subjectaccessreviews",
			"create leases"+ownNamespace, "patch leases"+ownNamespace, "delete leases"+ownNamespace),
		"controller": sets.New("patch pods/status", "create events", "patch events",
			"patch multi-networkpolicies/status", "patch networkqoses/status", "patch networkgrants/status",
			"create leases"+ownNamespace, "update leases"+ownNamespace, "delete leases"+ownNamespace, "create configmaps"+ownNamespace),
		"services": sets.New("create endpointslices", "update endpointslices", "delete endpointslices", "create events", "patch events",
			"create leases"+ownNamespace),
	}
	switch form {
	case inPlace:
		kinds["controller"].Insert("create network-attachment-definitions", "update network-attachment-definitions", "delete network-attachment-definitions",
			"patch clusteruserdefinednetworks", "patch clusteruserdefinednetworks/status", "patch userdefinednetworks/status")
	case interconnect:
		kinds["crd"] = sets.New[string]()
	}
	return kinds
}

func named(name string) string { return `metadata: {name: ` + name + `}` }

func annotated(key string) string { return `metadata: {annotations: {` + key + `: "{}"}}` }

func record(key string) string {
	return `{metadata: {name: ovn-dhcp-ipam-installation}, data: {annotation-key: ` + key + `}}`
}

func nodeLease(node string) string {
	return fmt.Sprintf(`metadata: {name: network-tests-%s, ownerReferences: [{apiVersion: v1, kind: Node, name: %[1]s, uid: "1"}]}`, node)
}

func withSecondOwner(uid string) string {
	return fmt.Sprintf(`metadata: {ownerReferences: [{apiVersion: v1, kind: Node, name: n1, uid: "1"}, {apiVersion: v1, kind: Node, name: n2, uid: %q}]}`, uid)
}

// untracked returns managedFields with which the API server lists a request's changes in no entry. To get down to ten entries,
// it merges the request's entry into "ancient-changes", then merges that one with itself, and deletes it.
func untracked(apiVersion string) string {
	const entry = `{manager: %s, time: "%d-01-01T00:00:00Z", operation: Update, apiVersion: %s, fieldsType: FieldsV1, fieldsV1: {"f:other": {}}}`
	entries := []string{fmt.Sprintf(entry, "oldest", 2000, apiVersion), fmt.Sprintf(entry, "ancient-changes", 3000, apiVersion)}
	for i := range 9 {
		entries = append(entries, fmt.Sprintf(entry, fmt.Sprint("later-", i), 4000, apiVersion))
	}
	return "managedFields: [" + strings.Join(entries, ", ") + "]"
}

func event(name, component string) string {
	return fmt.Sprintf(`{metadata: {name: %s}, source: {component: %s}, involvedObject: {kind: Pod, namespace: default, name: near}}`, name, component)
}

func endpointSlice(name, manager string) string {
	return fmt.Sprintf(`{metadata: {name: %s, labels: {endpointslice.kubernetes.io/managed-by: %s}}, addressType: IPv4}`, name, manager)
}

// generatedNAD returns what the controller generates from a network that has every setting.
func generatedNAD(name, pluginType string) string {
	network := &v1.ClusterUserDefinedNetwork{ObjectMeta: metav1.ObjectMeta{Name: name, UID: "1", Annotations: map[string]string{
		cudn.AnnotationAnswer: "ovn", cudn.AnnotationBorrowVF: "never", cudn.AnnotationGuestClientID: "mac", cudn.AnnotationIPv4: "dhcp",
		cudn.AnnotationIPv6: "auto", cudn.AnnotationLearn: "all", cudn.AnnotationRelease: "never", cudn.AnnotationStartWithoutLease: "true",
	}}}
	const localnet = `{"localnet": {"physicalNetworkName": "a\"<b", "vlan": {"access": {"id": 7}}, "macSecurity": {"mode": "Disabled"}}}`
	if err := json.Unmarshal([]byte(localnet), &network.Spec.Network); err != nil {
		panic(err)
	}
	text, _ := json.Marshal(cudn.Render(network, "default", pluginType)) // It has only strings.
	return string(text)
}
