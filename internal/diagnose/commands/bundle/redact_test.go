// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

const foreignCondition = `{spec: {field: kept}, status: {conditions: [{type: kept, reason: kept, message: hush}]}}`

// planted has objects by the name of their file. Each "kept" must be in a bundle, and no "hush".
var planted = map[string][]string{
	"pods": {`
metadata:
  labels: {app: kept}
  managedFields: [{manager: hush}]
  annotations:
    kubectl.kubernetes.io/last-applied-configuration: hush
    kubevirt.io/ignitiondata: hush
    kubevirt.io/domain: kept
    k8s.ovn.org/dpu.connection-status: '{"default": {"Status": "Error", "Reason": "hush"}}'
    ovn-dhcp-ipam/pod-networks: kept
    k8s.v1.cni.cncf.io/networks: '[{"name": "kept", "CNI-Args": {"password": "hush", "ips": ["kept"]}}]'
    v1.multus-cni.io/default-network: '[{"cni-args": {"password": "hush"'
spec:
  nodeName: kept
  initContainers: [{env: [{value: hush}]}]
  containers:
  - {image: kept, command: [hush], args: [hush], env: [{value: hush}], ports: [{name: kept}], readinessProbe: {exec: {command: [hush]}}}
status:
  conditions: [{type: PodReadyToStartContainers, reason: kept, message: hush}]
  containerStatuses: [{state: {terminated: {message: hush}}, lastState: {terminated: {reason: kept, message: hush}}}]`,
		`{metadata: {name: hush}}`,
	},
	"nodes":                      {`{status: {conditions: [{reason: kept, message: "Network plugin returns error: hush"}]}}`},
	"clusteruserdefinednetworks": {foreignCondition},
	"userdefinednetworks":        {foreignCondition},
	"networkqoses":               {foreignCondition},
	"multi-networkpolicies":      {foreignCondition},
	"services":                   {`{metadata: {annotations: {ovn-dhcp-ipam/network: kept}}, status: {conditions: [{message: hush}]}}`},
	"networkgrants":              {`{status: {conditions: [{message: kept}]}}`},
	"daemon-pods": {
		`{metadata: {labels: {app.kubernetes.io/name: ovn-dhcp-ipam-node}}, spec: {containers: [{args: [kept], env: [{value: hush}]}]}}`,
		`{metadata: {labels: {app.kubernetes.io/name: other}}, spec: {containers: [{args: [hush]}]}}`,
	},
	"virtualmachineinstances": {`
spec:
  networks: [{name: kept}]
  volumes: [{cloudInitNoCloud: {userData: hush}}]
  domain: {firmware: {kernelBoot: {kernelArgs: hush}}, devices: {interfaces: [{name: kept, dhcpOptions: {privateOptions: [{value: hush}]}}]}}`,
	},
	"network-attachment-definitions": {
		`{kind: NetworkAttachmentDefinition, spec: {config: '{"type": "ovn-dhcp", "topology": "kept", "ipam": {"type": "dhcp", "ipv6": "kept"}}'}}`,
		`{kind: NetworkAttachmentDefinition, spec: {config: '{"type": "own-type", "topology": "kept", "vlanID": "kept", "ipam": {"type": "dhcp"}}'}}`,
		`{kind: NetworkAttachmentDefinition, spec: {config: '{"type": "macvlan", "key": "hush", "ipam": {"type": "dhcp"}}'}}`,
		`{kind: NetworkAttachmentDefinition, spec: {config: '{"type": "ovn-dhcp", "ipam": {"type": "kept", "etcd_password": "hush"}}'}}`,
		`{kind: NetworkAttachmentDefinition, spec: {config: '{"plugins": [{"type": "ovn-dhcp", "mtu": "kept"}, {"type": "kept", "key": "hush"}, "hush"]}'}}`,
		`{kind: NetworkAttachmentDefinition, spec: {config: '{"type": "ovn-dhcp", "apiToken": "hush", "args": {"cni": {"pin": "hush", "ips": ["kept"]}}}'}}`,
		`{kind: NetworkAttachmentDefinition, spec: {config: '{"key": "hush",}'}}`,
	},
	"events": {
		`{source: {component: ovn-dhcp-ipam-node}, message: kept}`,
		`{source: {component: kubelet}, reason: Unhealthy, message: hush}`,
	},
}

func TestRedact(t *testing.T) {
	for name, manifests := range planted {
		file := objectFiles[slices.IndexFunc(objectFiles, func(f objectFile) bool { return f.name == name })]
		for _, manifest := range manifests {
			var object unstructured.Unstructured
			if err := yaml.Unmarshal([]byte(manifest), &object.Object); err != nil {
				t.Fatal(err)
			}
			got := ""
			if file.selects == nil || file.selects(&object) {
				got = encode(redact(&object, file.fields))
			}
			if strings.Contains(got, "hush") || strings.Count(got, "kept") != strings.Count(manifest, "kept") {
				t.Errorf("%s\nbecomes\n%s", manifest, got)
			}
		}
	}
}

func TestRedactLine(t *testing.T) {
	for _, text := range []string{
		`kept: {"args": {"pin": "hush"}, "cniVersion": "1.0.0"}`,
		`err="kept: \"cni-args\":{\"pin\":\"hush\"}"`,
		"kept: mismatch @ 'name: lan\ncni-args:\n  pin: hush'",
		`kept: GET /pools?token=hush`,
		`unknown field "cni_args": did you mean "cni-args"? kept`,
		`field cni-args.ips: kept; read the token: kept; pod shop/top-secret: kept; cniVersion: kept`,
	} {
		document := redactLine("findings/status.json", encode([]string{text, "next"}))
		if !json.Valid([]byte(document)) || !strings.Contains(document, "next") {
			t.Errorf("%s breaks the document: %s", text, document)
		}
		for _, got := range []string{document, redactLine("logs/node.log", text), redactLine(MissingFile, text)} {
			if strings.Contains(got, "hush") || strings.Count(got, "kept") != strings.Count(text, "kept") {
				t.Errorf("%s\nbecomes\n%s", text, got)
			}
		}
	}
}

func FuzzRedactConfig(f *testing.F) {
	for _, seed := range []string{`{"plugins": [{"type": ["x"]}, null, 1]}`, `null`, `[{"cni-args": 1}, null]`, `{"ipam": []}`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, got := range []string{withoutOtherPlugins(text), withoutPluginArguments(text)} {
			if got != text && got != notJSON && !json.Valid([]byte(got)) {
				t.Errorf("%q becomes %q", text, got)
			}
		}
	})
}
