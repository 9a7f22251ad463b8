// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cudn

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestOwnerName(t *testing.T) {
	for _, test := range []struct{ nad, config, want string }{
		{"lan", `{"name": "cluster_udn_lan"}`, "lan"},
		{"mine", `{"name": "cluster_udn_lan"}`, ""},
		{"lan", `{"name": "mine"}`, ""},
		{"lan", `{`, ""},
	} {
		if got := OwnerName(&metav1.OwnerReference{Kind: Kind, Name: "lan"}, test.nad, test.config); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
