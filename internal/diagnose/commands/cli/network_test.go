// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func networkDirectory(t *testing.T) string {
	nad := func(namespace, name, network, settings string) string {
		return fmt.Sprintf(`{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {namespace: %s, name: %s}, spec: {config: '{"cniVersion": "1.0.0", `+
			`"name": "%s", "netAttachDefName": "%[1]s/%[2]s", "topology": "localnet", "physicalNetworkName": "physnet", %[4]s}'}}`, namespace, name, network, settings)
	}
	const ours = `"type": "ovn-k8s-cni-overlay", "ipam": {"type": "dhcp"}, `
	return writeObjects(t, map[string]string{
		"a.yaml":       nad("shop", "a", "blue", ours+`"vlanID": 10`),
		"b.yaml":       nad("team", "b", "blue", ours+`"vlanID": 10`),
		"c.yaml":       nad("shop", "c", "red", ours+`"vlanID": 20`),
		"d.yaml":       nad("team", "d", "red", ours+`"vlanID": 21`),
		"invalid.yaml": nad("team", "invalid", "invalid", ours+`"vlanID": 5000`),
		"pool.yaml":    nad("team", "pool", "pool", `"type": "ovn-k8s-cni-overlay", "subnets": "10.0.0.0/24"`),
		"path.yaml":    nad("team", "path", "path", `"type": "../../tmp", "ipam": {"type": "dhcp"}`),
		"forged.yaml":  nad("team", "forged", "cluster_udn_green", ours+`"vlanID": 666`),
		"green.yaml": "{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: green}, spec: {namespaceSelector: {matchLabels: {selects: nothing}}, " +
			"network: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: physnet, ipam: {mode: DHCP}, vlan: {mode: Access, access: {id: 30}}}}}}",
		"pod.yaml": "{apiVersion: v1, kind: Pod, metadata: {namespace: shop, name: network, uid: network, annotations: {" + podnet.SelectionAnnotation + ": lan}}, spec: {nodeName: node1}}",
	})
}

func TestTraceNetworkArguments(t *testing.T) {
	dir := networkDirectory(t)
	for _, test := range []struct{ line, out, err string }{
		{"network lan", "(NetworkAttachmentDefinition default/lan)", "failed on 1 of 1 node"},
		{"network lan -n shop", "(NetworkAttachmentDefinition shop/lan)", "failed on"},
		{"network shop/lan -n team", "(NetworkAttachmentDefinition shop/lan)", "failed on"},
		{"network/shop/a -o json", `"vlan": 10`, "failed on"},
		{"network blue", "(NetworkAttachmentDefinition shop/a)", "failed on"},
		{"network red -n team", "VLAN 21", "failed on"},
		{"network green", "(ClusterUserDefinedNetwork green)\nphysical network physnet, VLAN 30", "failed on"},
		{"network cluster_udn_green", "VLAN 30", "failed on"},
		{"network -n shop", "pod shop/network,", "failed at"},
		{"network shop/green", "", "namespace shop has no NetworkAttachmentDefinition green"},
		{"network green -n shop", "", "namespaceSelector of ClusterUserDefinedNetwork green"},
		{"network red", "", "shop/c and team/d have different settings"},
		{"network nothing", "", `network "nothing" not found`},
		{"network b", "", `did you mean "team/b"`},
		{"network team/invalid", "", "is rejected: network configuration: vlanID"},
		{"network team/pool", "", "is not a network of ovn-dhcp-ipam"},
		{"network team/path", "", "pass it with --plugin-type"},
		{"network", "", "specify a network"},
		{"network a/b/c", "", "is not network [NAMESPACE/]NAME"},
		{"network lan other", "", `unexpected argument "other"`},
		{"network lan --packet", "", "--packet is only for a pod"},
		{"pod/web --node node1", "", `--node is only for "trace network"`},
		{"network lan --node node1", "", "can't be used with --objects"},
		{"network lan --parallel 0", "", "--parallel: 0"},
		{"network lan --node-timeout 0s", "", "--node-timeout: 0s"},
		{"network lan -l a=(", "", `--selector: "a=("`},
		{"network lan --gateway 224.0.0.1", "", `--gateway: "224.0.0.1"`},
		{"network lan -o wide", "", `-o: "wide"`},
	} {
		args := append(strings.Fields(test.line), "--objects", dir, "--node-socket", dir+"/none", "--controller-socket", dir+"/none")
		out, err := printed(t, func() error { return runTrace(t.Context(), args) })
		if !strings.Contains(out, test.out) || !strings.Contains(fmt.Sprint(err), test.err) {
			t.Errorf("%s: got %q, %v, want %q, %q", test.line, out, err, test.out, test.err)
		}
	}
}

func TestNetworkCompletion(t *testing.T) {
	dir := networkDirectory(t)
	for line, want := range map[string]string{
		"trace net":              "network/ :6",
		"trace network ":         "green lan :4",
		"trace network shop/l":   "shop/lan :4",
		"-n shop trace network/": "network/a network/c network/green network/lan :4",
		"trace network lan ":     ":4",
	} {
		args := append([]string{"--objects", dir}, strings.Split(line, " ")...)
		out, err := printed(t, func() error { return Run(t.Context(), completer, args) })
		if got := strings.Join(strings.Fields(out), " "); err != nil || got != want {
			t.Errorf("%q: got %q, %v, want %q", line, got, err, want)
		}
	}
}

// serveAnswers answers the questions of trace on a new socket, and returns its path.
func serveAnswers[A evidence.Node | evidence.Controller](t *testing.T, answer func(context.Context, evidence.Question) A) string {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: tracesocket.Handler(answer)}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return socket
}

// TestRejectedNetworkIsNotSentOn checks that a tenant's NAD that the controller rejects makes no node send on its VLAN.
func TestRejectedNetworkIsNotSentOn(t *testing.T) {
	var vlan atomic.Int64
	node := serveAnswers(t, func(_ context.Context, q evidence.Question) evidence.Node {
		vlan.Add(int64(q.VLAN))
		return evidence.Node{Name: "node1"}
	})
	controller := serveAnswers(t, func(context.Context, evidence.Question) evidence.Controller {
		return evidence.Controller{NADProblems: map[string]string{"ConflictingNetworkConfig": "vlanID differs"}}
	})
	out, err := printed(t, func() error {
		return runTrace(t.Context(), []string{"network", "team/d", "--objects", networkDirectory(t), "--node-socket", node, "--controller-socket", controller})
	})
	if err == nil || !strings.Contains(out, "ConflictingNetworkConfig: vlanID differs") || vlan.Load() != 0 {
		t.Errorf("got %v, and the node was asked about VLAN %d:\n%s", err, vlan.Load(), out)
	}
}
