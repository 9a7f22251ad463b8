// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// tenantSecret is in the arguments for other plugins.
const tenantSecret = "hush"

// tenantObjects returns the objects of the namespace shop. field returns the value of a field that the tenant controls, given
// an ordinary one.
func tenantObjects(t *testing.T, field func(ordinary string) string) []string {
	type object = map[string]any
	var objects []string
	add := func(apiVersion, kind, name string, metadata, rest object) {
		metadata["namespace"] = "shop"
		metadata["name"] = name
		metadata["uid"] = name
		rest["apiVersion"] = apiVersion
		rest["kind"] = kind
		rest["metadata"] = metadata
		objects = append(objects, asciiJSON(t, rest))
	}
	pod := func(name, phase string, metadata object) {
		add("v1", "Pod", name, metadata, object{"spec": object{"nodeName": "node1"}, "status": object{"phase": phase}})
	}
	owner := func(apiVersion, kind, name string) []any {
		return []any{object{"apiVersion": apiVersion, "kind": kind, "name": name, "controller": true}}
	}
	const entry = `{%q: {"mac_address": "02:00:00:00:00:%d", "ipam_mode": "dhcp", "ip_addresses": ["192.0.2.%[2]d/24"], "dhcp": {"state": "bound"}%s}}`
	const audited = `, "audit_grant": {}, "audit_report": {"would_drop": ["foreign_address", "other_destination"], "findings": {
		"foreign_address": {"samples": [{"first": "2026-01-01T00:00:00Z", "source": "192.0.2.11"}, {"first": "2026-01-01T00:00:00Z", "source": "192.0.2.8", "claimed": true}]},
		"other_destination": {"samples": [{"first": "2026-01-01T00:00:00Z", "source": "192.0.2.9", "source_mac": "02:00:00:00:00:09", "destination": "192.0.2.99"}]}}}`
	pod("app", "Running", object{"ownerReferences": owner("apps/v1", "StatefulSet", field("app")), "annotations": object{
		podnet.Annotation:           fmt.Sprintf(entry, "shop/own", 20, ""),
		selection.VirtualAnnotation: asciiJSON(t, object{field("wan"): []string{field("198.51.100.1")}}),
	}})
	pod("guest", "Running", object{"labels": object{"vm.kubevirt.io/name": "guest"}, "annotations": object{
		podnet.Annotation: fmt.Sprintf(entry, "default/lan", 21, audited), "kubevirt.io/domain": field("guest"),
		"ovn-dhcp-ipam/restart-audit": field(""), selection.ApplianceAnnotation: field(""), trunk.Annotation: field(""),
	}})
	pod("target", "Pending", object{"labels": object{"vm.kubevirt.io/name": "moved", "kubevirt.io/migrationJobUID": "1"}, "annotations": object{
		podnet.SelectionAnnotation: "default/lan", "kubevirt.io/domain": field("moved"), "kubevirt.io/migrationJobName": field("kubevirt-evacuation-1"),
	}})
	pod("unmapped", "Pending", object{"annotations": object{podnet.SelectionAnnotation: "own"}})
	pod("impostor", "Running", object{"labels": object{"app.kubernetes.io/name": podevent.NodeComponent}})

	arguments := object{"first": field("1"), "pin": tenantSecret}
	element := asciiJSON(t, object{"namespace": "default", "name": field("lan"), "interface": field("net1"), "mac": field(""), "cni-args": arguments})
	for i, selected := range []string{
		"[" + element + "]", element, "[" + strings.Replace(element, "cni-args", "cniArgs", 1) + "]",
		"- name: lan\n  cni-args:\n    pin: " + tenantSecret, "default/" + field("lan"),
	} {
		pod(fmt.Sprint("new", i), "Pending", object{"annotations": object{podnet.SelectionAnnotation: selected, "k8s.v1.cni.cncf.io/network": selected}})
	}

	config := asciiJSON(t, object{"cniVersion": "1.0.0", "name": field("own"), "plugins": []any{
		object{
			"type": "ovn-k8s-cni-overlay", "netAttachDefName": "shop/own", "topology": "localnet", "vlanID": 7,
			"physicalNetworkName": field("site"), "ipam": object{"type": "dhcp"},
		},
		object{"type": field("other"), "args": arguments},
	}})
	add("k8s.cni.cncf.io/v1", "NetworkAttachmentDefinition", "own", object{
		"ownerReferences": owner("k8s.ovn.org/v1", "ClusterUserDefinedNetwork", field("shared")),
		"annotations":     object{"k8s.v1.cni.cncf.io/resourceName": field("")},
	}, object{"spec": object{"config": config}})
	objects = append(objects, localnetNAD("idle", "idle", 2)) // This one is shared, and the tenant has two rivals.
	for _, name := range []string{"rival1", "rival2"} {
		objects = append(objects, strings.ReplaceAll(localnetNAD(name, "idle", 3), "default", "shop"))
	}
	add("k8s.cni.cncf.io/v1beta1", policyKind, "policy", object{"annotations": object{"k8s.v1.cni.cncf.io/policy-for": "default/lan," + field("own")}}, object{"spec": object{
		"podSelector": object{}, "ingress": []any{object{"from": []any{object{"ipBlock": object{"cidr": field("10.0.0.0/8")}}}}},
	}})

	event := func(pod, source, reason, message string) {
		add("v1", "Event", fmt.Sprint("e", len(objects)), object{}, object{
			"involvedObject": object{"kind": "Pod", "namespace": "shop", "name": pod, "uid": pod},
			"type":           "Warning", "source": object{"component": source}, "reason": reason, "message": message,
		})
	}
	for _, row := range finding.Table() {
		if row.Subject != finding.Workload && row.Subject != "" {
			event("guest", podevent.ControllerComponent, row.Reason, "default/lan is down")
		}
	}
	for _, uid := range []string{"guest", "target", "web"} { // The last is another namespace's pod.
		event(uid, podevent.ControllerComponent, field(podevent.PortNotBound), field("default/lan is down"))
		event(uid, podevent.NodeComponent, podevent.NoBridgeMapping, field("network lan: down"))
		event(uid, "kubelet", podevent.FailedCreatePodSandBox, `invalid configuration {"args": {"pin": "`+tenantSecret+`"}, "cniVersion": "1.0.0"}`)
	}
	return objects
}

// serveTenant starts an API server with a working cluster and further objects, and returns the flags that choose it.
func serveTenant(t *testing.T, objects ...string) string {
	handler := objectHandler(t, append(workingCluster(), objects...)...)
	return serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/version" || r.URL.Path == "/api/v1/namespaces/shop" || strings.Contains(r.URL.Path, "/virtualmachines/") {
			fmt.Fprint(w, "{}")
			return
		}
		if strings.Contains(r.URL.Query().Get("fieldSelector"), "type=Warning") {
			r.URL.RawQuery = "" // objectHandler would leave out the Events of pods.
		}
		handler(w, r)
	})
}

// serveDaemons returns the flags for daemons that report dropped frames of every workload, so that trace proposes changes.
func serveDaemons(t *testing.T) string {
	serve := func(handler http.Handler) string {
		socket := filepath.Join(t.TempDir(), "s")
		listener, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: handler}
		go server.Serve(listener)
		t.Cleanup(func() { server.Close() })
		return socket
	}
	node := tracesocket.Handler(func(_ context.Context, q evidence.Question) evidence.Node {
		subnets := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
		if q.Audit != nil {
			port := evidence.DropPort{Namespace: "shop", NADKey: "default/lan", IsVM: true, IsWatched: true, HasAddress: true, Subnets: subnets}
			holders := map[netip.Addr]string{netip.MustParseAddr("192.0.2.8"): "", netip.MustParseAddr("192.0.2.11"): "02:00:00:00:00:11", netip.MustParseAddr("192.0.2.99"): ""}
			return evidence.Node{Name: "node1", Audit: []evidence.AuditedPort{{Pod: "guest", DropPort: port, Holders: holders}}}
		}
		addr := netip.MustParseAddr("192.0.2.50")
		n := evidence.Node{Name: "node1", Attached: q.Pod == "app" || q.Pod == "guest", Holders: map[netip.Addr]string{addr: ""}}
		if !n.Attached {
			n.MappingError = map[string]string{"unmapped": "no bridge"}[q.Pod]
			return n
		}
		n.Bridge = "br-ex"
		n.Check = &evidence.Check{}
		n.Ports = &evidence.PortUsage{Count: 1}
		port := evidence.DropPort{Namespace: q.Namespace, NADKey: q.NADKey, HasAddress: true, Subnets: subnets}
		for _, reason := range []dropreason.Reason{dropreason.ForeignAddress, dropreason.DHCPServer} {
			facts := &evidence.DropFacts{Port: port, Review: evidence.GrantReview{Refusal: new("")}}
			n.Drops = append(n.Drops, evidence.Drop{Reason: string(reason), Samples: []evidence.Frame{{Source: addr}}, Facts: facts})
		}
		return n
	})
	controller := tracesocket.Handler(func(_ context.Context, q evidence.Question) evidence.Controller {
		if q.Audit != nil {
			return evidence.Controller{Audit: slices.Repeat([]evidence.GrantReview{{Refusal: new(""), LacksGrant: true}}, len(q.Audit.Requests))}
		}
		return evidence.Controller{Port: &evidence.Port{Bound: true, Chassis: "node1"}}
	})
	return " --node-socket " + serve(node) + " --controller-socket " + serve(controller)
}
