// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab || cluster

package cluster

import (
	"fmt"
	"strings"
	"testing"
)

// plantedSecrets has the word hush wherever a bundle must not look.
const plantedSecrets = `
{apiVersion: v1, kind: Secret, metadata: {name: planted, namespace: ovn-dhcp-ipam}, stringData: {password: hush-hush}}
---
apiVersion: v1
kind: Pod
metadata:
  name: planted
  annotations:
    k8s.v1.cni.cncf.io/networks: '[{"name": "lan", "cni-args": {"password": "hush-hush"}}]'
    kubevirt.io/ignitiondata: hush-hush
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - {name: main, image: "busybox:1", command: [sh, -c, "echo hush-hush; sleep 3600"], env: [{name: PASSWORD, value: hush-hush}]}`

// testBundle collects a bundle through the real kubelets, and another one while the kubelet of n2 doesn't answer.
func testBundle(t *testing.T, plugin string, pods []attached) {
	shell(t, "kubectl apply -f - <<'END'\n---"+plantedSecrets+"\nEND\nkubectl wait --for=condition=Ready --timeout=5m pod/planted")
	defer shell(t, "kubectl delete pod planted; kubectl -n ovn-dhcp-ipam delete secret planted")
	collect := func() (folder string) {
		folder = t.TempDir()
		t.Log(shell(t, fmt.Sprintf("cd %s; %s bundle b.tar.gz --timeout 3m; tar -xzf b.tar.gz", folder, plugin)))
		return folder + "/ovn-dhcp-bundle"
	}
	assertHas := func(files string, texts ...string) {
		t.Helper()
		content := shell(t, "cat "+files)
		for _, text := range texts {
			if !strings.Contains(content, text) {
				t.Errorf("%s lacks %q:\n%s", files, text, content)
			}
		}
	}

	whole := collect()
	if missing, err := try("cat " + whole + "/missing.txt"); err == nil {
		t.Errorf("the bundle of a healthy cluster lacks:\n%s", missing)
	}
	// The second pattern is the password in base64, and the third begins every token of a service account.
	if found, err := try("grep -rE 'hush-hush|aHVzaC1odXNo|eyJhbGci' " + whole); err == nil {
		t.Errorf("the bundle has secrets:\n%s", found)
	}
	assertHas(whole+"/versions.txt", "Kubernetes: v1.", "ovn-dhcp-ipam-node: ")
	assertHas(whole+"/objects/pods.yaml", "name: planted")
	assertHas(whole+"/objects/network-attachment-definitions.yaml", "localnet")
	for _, pod := range pods {
		assertHas(whole+"/findings/status.json", pod.address)
		assertHas(whole+"/ovn/northbound.txt", pod.mac+" "+pod.address)
		assertHas(whole+"/nodes/"+pod.node+".txt", pod.mac, "Bridge br-int", "In the kernel:\nnode: chain ")
		assertHas(whole+"/logs/"+pod.node+"/*/node.log", `version="ovn-dhcp-ipam `, "network=demo/lan mac="+pod.mac+" address="+pod.address)
	}

	shell(t, "node n2 nft 'table ip unreachable { chain input { type filter hook input priority 0; tcp dport 10250 reject with tcp reset; }; }'")
	defer shell(t, "node n2 nft delete table ip unreachable")
	partial := collect()
	assertHas(partial+"/missing.txt", "nodes/n2.txt: ", "logs/n2/")
	assertHas(partial+"/nodes/n1.txt", "Bridge br-int")
}
