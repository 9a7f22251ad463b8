// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package networks

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
)

// TestMACSecurity is about networks that no CRD of ours has validated: those in files, and those of another CRD.
func TestMACSecurity(t *testing.T) {
	network := read(t, "testdata/cameras.yaml")
	setMode := func(mode string) {
		err := json.Unmarshal([]byte(`{"macSecurity": {"mode": "`+mode+`"}}`), network.Spec.Network.Localnet)
		if err != nil {
			t.Fatal(err)
		}
	}
	setMode("Enabled")
	if err := cudn.Validate(network); err != nil {
		t.Errorf("mode Enabled is refused: %v", err)
	}
	// OVN-Kubernetes renders the same, so the NAD stays as it is when one takes over from the other.
	config := cudn.Render(network, "lab", "ovn-k8s-cni-overlay").Spec.Config
	if !strings.Contains(config, `"macSecurityMode":"enabled"`) {
		t.Errorf("the NAD lacks the mode: %s", config)
	}
	for _, mode := range []string{"Disabled", "enabled", ""} {
		setMode(mode)
		err := cudn.Check(network)
		want := `spec.network.localnet.macSecurity.mode: Invalid value: "` + mode + `"`
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Check() = %v, want %s", err, want)
		}
	}
}
