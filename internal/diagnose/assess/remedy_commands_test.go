// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
)

// TestOnlyPlainNamesGoIntoCommands tries the names that a tenant writes, and that the API server doesn't validate.
func TestOnlyPlainNamesGoIntoCommands(t *testing.T) {
	long := strings.Repeat("a", 1230)
	names := map[string]bool{"db-1.prod": true, "--dry-run=client": false, "-A": false, "a b": false, "$(id)": false, long + "'" + long: false}
	for name, isPlain := range names {
		owned := healthy()
		owned.Subject.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Name: name, Controller: new(true)}}
		vm := healthy()
		vm.Subject.Labels = map[string]string{"vm.kubevirt.io/name": "db"}
		vm.Subject.Annotations["kubevirt.io/domain"] = name
		a := &attachment{Evidence: healthy()}
		a.NADKey = name
		for place, isUsed := range map[string]bool{
			"a pod's owner":      propose.Grantee{Evidence: *owned}.TemplatePatch("key", "value") != nil,
			"a VM":               propose.Grantee{Evidence: *vm}.TemplatePatch("key", "value") != nil,
			"a NAD's owner":      propose.NetworkPatches(evidence.Evidence{NADOwner: name}, map[string]any{"learn": "auto"}) != nil,
			"a physical network": strings.Contains(a.mapBridge("node1", name), name+":BRIDGE"),
			"an entry's key":     strings.Contains(a.unconfirmed("silence").Advice(), name),
			"a selected NAD":     strings.Contains(ObstacleOf("resource", name, noderesource.CutOff).remedy, name),
		} {
			if isUsed != isPlain {
				t.Errorf("%.20q as the name of %s: used in a command: %v, want %v", name, place, isUsed, isPlain)
			}
		}
	}
}

func TestCommandIsWholeOrLeftOut(t *testing.T) {
	for length, want := range map[int]bool{300: true, 3000: false} {
		p := Packet{Command: []string{"ovn-trace", strings.Repeat("a", length), "a flow"}, course: leaving("port")}
		printed := plaintext.Line(p.Finding().Remedy)
		if strings.Contains(printed, "…") || strings.HasSuffix(printed, "'a flow'") != want {
			t.Errorf("a switch's name of %d characters: %.200s", length, printed)
		}
	}
}

func TestProposedAnnotationKeepsItsQuotes(t *testing.T) {
	for other, want := range map[string]string{"it's": `"wan":"it\u0027s"}'`, strings.Repeat("a", 3000): "after you have added that to the annotation"} {
		e := withDropFrom(droprules.DropForeignAddress, "10.1.192.9")
		e.Subject.Annotations[selection.VirtualAnnotation] = `{"wan": "` + other + `"}`
		wantRemedies(t, e, "grant-virtual-ip", want)
	}
}
