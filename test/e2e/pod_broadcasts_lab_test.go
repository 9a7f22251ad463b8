// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestNewPortGetsBroadcasts has ovn-northd see a new port together with another writer's ACL and meter, so that it
// leaves the port out of the flood group. The DHCP server's answers are broadcasts.
func TestNewPortGetsBroadcasts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.nbctl("--wait=sb", "ls-add", "other")
	switchIDs := func() string { return w.nbctl("get", "Logical_Switch", podnet.SwitchName("lan"), "external_ids") }
	for i := range 2 { // the first port of a switch is also the reason to watch its group
		thaw, err := w.Lab.Freeze("central/ovn-northd")
		w.must(err)
		pod, netns := w.newPod(fmt.Sprint("pod", i), 0)
		added := make(chan error, 1)
		go func() {
			_, err := w.CNI(t.Context(), 0, w.Attach("ADD", pod, w.lan, netns))
			added <- err
		}()
		w.nbctl("wait-until", "Logical_Switch_Port", podnet.PortName("default/lan", "default", pod.Name))
		w.nbctl("acl-add", "other", "to-lport", fmt.Sprint(100+i), "tcp", "allow-related")
		w.nbctl("meter-add", fmt.Sprint("other", i), "drop", "10", "pktps")
		w.must(thaw())
		w.must(<-added)
	}

	before := switchIDs()
	w.apply("{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy, spec: {podSelector: {}}, " +
		"metadata: {namespace: default, name: deny, annotations: {k8s.v1.cni.cncf.io/policy-for: lan}}}")
	w.eventually(func() string {
		if !strings.Contains(w.nbctl("list", "ACL"), "defaultDeny") {
			return "the policy has no ACL"
		}
		return ""
	})
	if after := switchIDs(); after != before {
		t.Errorf("a change of ACLs has forced a recompute: external_ids = %s, want %s", after, before)
	}
}
