// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"bytes"
	"errors"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestDocumentsAreSafeAndKeepTheirValues(t *testing.T) {
	for _, value := range []string{"plain <text>", "two\nlines", "\x1b[2J", "\u202e\u009b\U000e0001"} {
		document, err := formatYAML.encode(map[string]string{"key": value})
		var got map[string]string
		err = errors.Join(err, yaml.Unmarshal(document, &got))
		if err != nil || got["key"] != value || bytes.ContainsAny(document, "\x1b\u202e\u009b\U000e0001") {
			t.Errorf("%q became %q: %v", value, document, err)
		}
	}
}

func TestDocumentsNameTheirGaps(t *testing.T) {
	const nad = `{"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition", "metadata": {"namespace": "default", "name": "lan"},
"spec": {"config": "{\"cniVersion\": \"1.0.0\", \"name\": \"lan\", \"type\": \"ovn-k8s-cni-overlay\", \"topology\": \"localnet\", \"netAttachDefName\": \"default/lan\", \"ipam\": {\"type\": \"dhcp\"}}"}}`
	dir := writeObjects(t, map[string]string{"web.yaml": podOnLAN, "lan.yaml": nad})
	flags := " --objects " + dir + " --node-socket " + dir + "/none --controller-socket " + dir + "/none"
	wantSaid(t, "trace pod/web -o json"+flags, "Warning: pod default/web, network default/lan: not checked: ")
	wantSaid(t, "trace network lan -o yaml"+flags, ": not checked: ")
	wantSaid(t, "status -o json --objects "+writeObjects(t, map[string]string{"web.yaml": podOnLAN, "broken.yaml": "{"}), "not read: ")
}
