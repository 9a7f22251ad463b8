// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"slices"
	"testing"
)

func TestWrapperKeepsOnlyTheInterfacesThatItEmbeds(t *testing.T) {
	all := []string{"ProblemEventLister", "EventAnnotator", "KubeVirtGetter", "BoundedPodLister", "ReadPodAnnotator"}
	if got := NewReader(struct{ API }{}, "", "").MissingOptionalInterfaces(); !slices.Equal(got, all) {
		t.Errorf("a wrapper of API lacks %q, want %q", got, all)
	}
	if got := NewReader(struct{ FullAPI }{}, "", "").MissingOptionalInterfaces(); got != nil {
		t.Errorf("a wrapper of FullAPI lacks %q, want nothing", got)
	}
}
