// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
)

func TestParseGC(t *testing.T) {
	for _, test := range []struct {
		config, err string
		valid       map[wire.Attachment]bool
	}{
		{config: `{"name":"lan","cni.dev/valid-attachments":[{"containerID":"c1","ifname":"net1"}]}`, valid: map[wire.Attachment]bool{{ContainerID: "c1", IfName: "net1"}: true}},
		{config: `{"name":"lan","cni.dev/valid-attachments":[]}`, valid: map[wire.Attachment]bool{}},
		{config: `{"name":"lan","cni.dev/valid-attachments":null}`, valid: map[wire.Attachment]bool{}}, // written by libcni
		{config: `{"name":"lan"}`, err: "cni.dev/valid-attachments: Required value"},
		{config: `{"cni.dev/valid-attachments":[]}`, err: "name: Invalid value"},
		{config: `{"name":"lan","cni.dev/valid-attachments":"all"}`, err: "cannot unmarshal"},
		{config: `[]`, err: "cannot unmarshal"},
	} {
		network, valid, err := parseGC([]byte(test.config))
		if (err == nil) != (test.err == "") || err != nil && !strings.Contains(err.Error(), test.err) {
			t.Errorf("%s: got error %v, want %q", test.config, err, test.err)
			continue
		}
		if diff := cmp.Diff(test.valid, valid); err == nil && (diff != "" || network != "lan") {
			t.Errorf("%s: network %q (-want +got):\n%s", test.config, network, diff)
		}
	}
}

func FuzzParseGC(f *testing.F) {
	f.Add([]byte(`{"name":"lan","cni.dev/valid-attachments":[{"containerID":"c1","ifname":"net1"}]}`))
	f.Add([]byte(`{"name":"lan","CNI.DEV/valid-attachments":null}`))
	f.Fuzz(func(t *testing.T, config []byte) {
		if network, valid, err := parseGC(config); err == nil && (network == "" || valid == nil) {
			t.Errorf("%s collects on network %q all but %v", config, network, valid)
		}
	})
}
