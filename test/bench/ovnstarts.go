// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// startPod takes a pod through its ADD: it gets a port, is plugged, and gets its lease.
func (s *ovnSite) startPod(ctx context.Context, a attachment) error {
	if err := s.report(ctx, a, "", a.announced(), portState{"", noAddress}); err != nil {
		return err
	}
	if err := s.plug(ctx, a); err != nil {
		return err
	}
	return s.report(ctx, a, "", a.leased(), portState{a.addr, a.addr})
}

// startGuest is startPod for a virtual machine. Its port stays open until the guest has taken the lease.
func (s *ovnSite) startGuest(ctx context.Context, a attachment) error {
	labels := fmt.Sprintf(`"vm.kubevirt.io/name":%q`, a.pod)
	in := func(state string) string {
		return strings.TrimSuffix(a.leased(), "}}") + fmt.Sprintf(`,"dhcp":{"state":%q,"source":"0.0.0.0","server":"10.255.255.253"}}}`, state)
	}
	if err := s.report(ctx, a, labels, a.announced(), portState{"", anyAddress}); err != nil {
		return err
	}
	if err := s.plug(ctx, a); err != nil {
		return err
	}
	if err := s.report(ctx, a, labels, in("open"), portState{a.addr, anyAddress}); err != nil {
		return err
	}
	return s.report(ctx, a, labels, in("bound"), portState{a.addr, a.addr})
}

// startFirstGuest starts the guest with which the network gets the guard of open ports.
func (s *ovnSite) startFirstGuest(ctx context.Context) error { return s.startGuest(ctx, s.next()) }

// report writes a pod with an annotation, and waits for the state of its port that follows from it.
func (s *ovnSite) report(ctx context.Context, a attachment, labels, networks string, state portState) error {
	if err := s.put(a.pod, a.podObject(s.Nodes[0].Chassis, labels, networks)); err != nil {
		return err
	}
	return s.await(ctx, a, state)
}

// addPolicy lets all pods receive from each other, and from nobody else.
func (s *ovnSite) addPolicy(ctx context.Context) error {
	err := s.put("policy", fmt.Sprintf(`{"apiVersion":"k8s.cni.cncf.io/v1beta1","kind":"MultiNetworkPolicy",`+
		`"metadata":{"name":"all","annotations":{"k8s.v1.cni.cncf.io/policy-for":%q}},`+
		`"spec":{"podSelector":{},"ingress":[{"from":[{"podSelector":{}}]}]}}`, network))
	if err != nil {
		return err
	}
	return s.awaitPortGroups(ctx, true)
}

func (s *ovnSite) removePolicy(ctx context.Context) error {
	if err := os.Remove(filepath.Join(s.objects(), "policy.json")); err != nil {
		return err
	}
	return s.awaitPortGroups(ctx, false)
}

// awaitPortGroups waits until there are port groups, or none.
func (s *ovnSite) awaitPortGroups(ctx context.Context, exist bool) error {
	for {
		names, err := s.Nbctl(ctx, "--bare", "--columns=name", "list", "Port_Group")
		if err != nil || (names != "") == exist {
			return err
		}
		if err := s.daemons.settle(ctx); err != nil {
			return err
		}
	}
}

// minimalGroup is the port group of the policy that ovn-nbctl writes.
const minimalGroup = "minimal"

// addMinimalPolicy writes the fewest rows that do what addPolicy asks for: a port group and two ACLs.
func (s *ovnSite) addMinimalPolicy(ctx context.Context) error {
	args := []string{"pg-add", minimalGroup}
	for i := range s.ports {
		args = append(args, attachmentOf(i).port())
	}
	const to = "outport == @" + minimalGroup
	_, err := s.Nbctl(ctx, append(args,
		"--", "acl-add", minimalGroup, "to-lport", "1000", to+" && ip", "drop",
		"--", "acl-add", minimalGroup, "to-lport", "1001", to+" && ip4.src == $"+minimalGroup+"_ip4", "allow-related")...)
	return err
}

func (s *ovnSite) removeMinimalPolicy(ctx context.Context) error {
	_, err := s.Nbctl(ctx, "pg-del", minimalGroup)
	return err
}

func (s *ovnSite) startBare(ctx context.Context, a attachment) error {
	return s.startByHand(ctx, a, nil, portState{"", anyAddress}, portState{a.addr, anyAddress}, portState{a.addr, a.addr})
}

func (s *ovnSite) startMinimal(ctx context.Context, a attachment) error {
	return s.startByHand(ctx, a, joinMinimal(a), portState{"", noAddress}, portState{a.addr, a.addr})
}

// joinMinimal returns the commands of ovn-nbctl that add a port to minimalGroup.
func joinMinimal(a attachment) []string {
	return []string{"--", "--id=@port", "get", portTable, a.port(), "--", "add", "Port_Group", minimalGroup, "ports", "@port"}
}

// startByHand creates a port in one transaction with more commands of ovn-nbctl, plugs it, and changes it to the
// later states.
func (s *ovnSite) startByHand(ctx context.Context, a attachment, more []string, first portState, later ...portState) error {
	if err := s.write(ctx, a, first, append([]string{"lsp-add", switchName, a.port()}, more...)...); err != nil {
		return err
	}
	if err := s.plug(ctx, a); err != nil {
		return err
	}
	for _, state := range later {
		if err := s.write(ctx, a, state); err != nil {
			return err
		}
	}
	return nil
}

// write sets the state of a port with ovn-nbctl, after other commands, and waits for it.
func (s *ovnSite) write(ctx context.Context, a attachment, state portState, before ...string) error {
	addresses, security := state.columns(a)
	_, err := s.Nbctl(ctx, append(before, "--", "lsp-set-addresses", a.port(), addresses, "--", "lsp-set-port-security", a.port(), security)...)
	if err != nil {
		return err
	}
	return s.await(ctx, a, state)
}
