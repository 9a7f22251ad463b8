// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"strings"
	"testing"
)

// TestNADsOfBothTypesAreOneNetwork has pods on one NAD, and a policy that names the other.
func TestNADsOfBothTypesAreOneNetwork(t *testing.T) {
	for _, changed := range []string{"default/lan", "default/twin"} {
		objects := append(workingCluster(), localnetNAD("twin", "lan", 1), connectionPolicy("twin", "ingress: [{ports: [{port: 22}]}]"))
		for i := range objects {
			objects[i] = strings.Replace(objects[i], `ovn-k8s-cni-overlay","netAttachDefName":"`+changed, `ovn-dhcp","netAttachDefName":"`+changed, 1)
		}
		flags := serveHandler(t, objectHandler(t, objects...))
		for line, want := range map[string]string{"health": "State: healthy", "trace web --to db:80": "policies deny"} {
			out, err := printed(t, func() error { return Run(t.Context(), Plugin, strings.Fields(line+flags)) })
			if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
				t.Errorf("%s has the type ovn-dhcp: %s: %v, want %q:\n%s", changed, line, err, want, out)
			}
		}
	}
}
