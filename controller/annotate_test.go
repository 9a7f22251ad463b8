// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestEditErrorNamesAnnotationInUse(t *testing.T) {
	for _, value := range []string{`{`, `{"ns/net":{}}`} {
		_, err := withEntry(podnet.OwnAnnotation, value, rowgroup.Port("ns/net", "ns", "p1"), func(*podnet.Entry) {})
		if err == nil || !strings.Contains(err.Error(), podnet.OwnAnnotation) {
			t.Errorf("withEntry(%q) = %v, want an error that names %s", value, err, podnet.OwnAnnotation)
		}
	}
}
