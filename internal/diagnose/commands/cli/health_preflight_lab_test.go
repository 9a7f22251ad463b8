//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// multusOnK3s is thick Multus with k3s' directory.
const multusOnK3s = `
{apiVersion: v1, kind: ConfigMap, metadata: {name: multus, namespace: kube-system},
  data: {daemon-config.json: '{"binDir": "/var/lib/rancher/k3s/data/cni", "namespaceIsolation": true, "globalNamespaces": "default,shared"}'}}
---
{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: multus, namespace: kube-system}, spec: {selector: {matchLabels: {app: multus}},
  template: {metadata: {labels: {app: multus}}, spec: {
    containers: [{name: multus, image: multus, command: [/usr/src/multus-cni/bin/multus-daemon], volumeMounts: [
      {name: settings, mountPath: /etc/cni/net.d/multus.d}, {name: plugins, mountPath: /host/opt/cni/bin}]}],
    volumes: [{name: settings, configMap: {name: multus}}, {name: plugins, hostPath: {path: /var/lib/rancher/k3s/data/cni}}]}}}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: k3s}}
---
{apiVersion: v1, kind: Node, metadata: {name: k3s}}
`

const nodeDaemonWithDirectory = `
{apiVersion: v1, kind: Pod, metadata: {name: node, namespace: k3s, labels: {app.kubernetes.io/name: ovn-dhcp-ipam-node}}, spec: {nodeName: k3s,
  initContainers: [{name: install, image: none, volumeMounts: [{name: cni-bin, mountPath: /host/opt/cni/bin}]}],
  containers: [{name: node, image: none}], volumes: [{name: cni-bin, hostPath: {path: %s}}]}}
`

const podWithoutPlugin = `
{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: k3s, annotations: {k8s.v1.cni.cncf.io/networks: default/lan}},
  spec: {nodeName: k3s, containers: [{name: web, image: none}]}}
`

const eventOfMissingPlugin = `
{apiVersion: v1, kind: Event, metadata: {name: web, namespace: k3s}, involvedObject: {kind: Pod, namespace: k3s, name: web, uid: %q},
  type: Warning, reason: FailedCreatePodSandBox, source: {component: kubelet},
  message: 'error adding container to network "lan": failed to find plugin "ovn-dhcp" in path [/var/lib/rancher/k3s/data/cni]'}
`

// testHealthRepeatsPreflight needs the network of traceNetworkWithKubectl.
func testHealthRepeatsPreflight(t *testing.T) {
	kubectl := func(input, line string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "kubectl", strings.Fields(line)...)
		cmd.Stdin = strings.NewReader("---" + input)
		out, err := cmd.CombinedOutput()
		if err != nil && !strings.HasPrefix(line, "ovn-dhcp") {
			t.Fatalf("kubectl %s: %v\n%s", line, err, out)
		}
		return strings.Join(strings.Fields(string(out)), " ")
	}
	const create = "create --validate=false -f -"
	runDaemon := func(directory string) {
		kubectl(fmt.Sprintf(nodeDaemonWithDirectory, directory), create)
		kubectl("", `-n k3s patch pod node --subresource status --patch {"status":{"phase":"Running","conditions":[{"type":"Ready","status":"True"}]}}`)
	}
	says := func(command, want string) string {
		t.Helper()
		out := kubectl("", "ovn-dhcp "+command)
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("%s: want %s:\n%s", command, want, out)
		}
		return out
	}
	const (
		health    = "health -n k3s --daemon-namespace k3s"
		directory = `PluginNotInstalled \(node k3s\) observed: paths.cniBin is /opt/cni/bin, .* set the chart value paths.cniBin to /var/lib/rancher/k3s/data/cni`
	)
	kubectl(multusOnK3s, create)
	runDaemon("/opt/cni/bin")
	says(health, "^AT RISK: "+directory+".* namespace isolation is on, but Multus lets any pod name the NADs in default, shared")

	kubectl(podWithoutPlugin, create)
	kubectl(fmt.Sprintf(eventOfMissingPlugin, kubectl("", "-n k3s get pod web -o jsonpath={.metadata.uid}")), create)
	says(health, "^OUTAGE: "+directory)
	says("status -n k3s -o json --daemon-namespace k3s", "paths.cniBin")

	kubectl("", "-n k3s delete pods node web --force")
	runDaemon("/var/lib/rancher/k3s/data/cni")
	if out := says(health, "namespace isolation is on"); strings.Contains(out, "paths.cniBin") {
		t.Errorf("health doubts the right directory:\n%s", out)
	}
	says(health+" --as reader", "namespace isolation is not known: .* forbidden.* not checked.*paths.cniBin")

	// Multus reads its ConfigMap only when it starts.
	kubectl(`
{apiVersion: v1, kind: Pod, metadata: {name: multus, namespace: kube-system, labels: {app: multus}}, spec: {containers: [{name: multus, image: multus}]}}`, create)
	for started, want := range map[string]string{"2020": "not known: pod kube-system/multus is older than", "2120": "on"} {
		kubectl("", `-n kube-system patch pod multus --subresource status --patch {"status":{"containerStatuses":[`+
			`{"name":"multus","image":"multus","imageID":"","ready":true,"restartCount":0,"state":{"running":{"startedAt":"`+started+`-01-01T00:00:00Z"}}}]}}`)
		says(health, "namespace isolation is "+want)
	}
	kubectl("", "-n kube-system delete pod multus --force")
}
