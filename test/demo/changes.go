// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// machine is the name of a virtual machine and of its pod.
const machine = "vm"

// policyFile is the file of the policy that closes the pod db. It is in the directory of objects.
const policyFile = "closed.yaml"

const policy = `apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  namespace: default
  name: closed
  annotations: {k8s.v1.cni.cncf.io/policy-for: lan}
spec:
  podSelector: {matchLabels: {app: db}}
  policyTypes: [Ingress]
`

// server has the files of the DHCP server's configuration that change.
type server struct{ hosts, options string }

func newServer(f folder) server { return server{f.hosts(), f.options()} }

// args returns dnsmasq's arguments. At first clients renew every three seconds, so that they soon notice a change.
func (s server) args() ([]string, error) {
	err := errors.Join(os.WriteFile(s.hosts, nil, 0o644), os.WriteFile(s.options, []byte("option:T1,3\noption:T2,4\n"), 0o644))
	return []string{"--dhcp-hostsfile=" + s.hosts, "--dhcp-optsfile=" + s.options}, err
}

// give reserves an address for a client. From now on, clients renew their leases at the usual time.
func (s server) give(ctx context.Context, l *lab.Lab, mac, addr string) error {
	if err := l.DHCP.Stop(); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(s.hosts, []byte(mac+","+addr+"\n"), 0o644), os.WriteFile(s.options, nil, 0o644), l.DHCP.Start(ctx))
}

// tell prints what has happened, and what to try next.
func tell(what, happened, try string, args ...any) {
	fmt.Printf("\n%-11s %s\n%-11s try:  %s\n", what, happened, "", fmt.Sprintf(try, args...))
}

// boot attaches a virtual machine's pod and starts the guest, which takes a while.
func boot(ctx context.Context, s *site.Site) (attached, *lab.Guest, error) {
	m := kubevirt.New("default", machine, "lan")
	pod := m.Start(s.Lab.Nodes[0].Name)
	pod.Name = machine // for the user to type
	vm, err := attach(ctx, s, pod, 0)
	if err != nil {
		return vm, nil, err
	}
	mac, err := net.ParseMAC(vm.mac())
	if err != nil {
		return vm, nil, err
	}
	guest, err := s.Lab.AddMachine(ctx, machine, m.Interface("nic1"), mac, machine)
	if err != nil {
		return vm, nil, err
	}
	return vm, guest, guest.Start(ctx)
}

// changes shows what happens after pods have their addresses.
func changes(ctx context.Context, s *site.Site, dhcp server, pods []attached, vm attached, guest *lab.Guest) error {
	web, db := pods[0], pods[1]
	bound, err := guest.Await(ctx, "bound", 1)
	if err != nil {
		return err
	}
	if _, err := pinned(ctx, s, vm, "port_security"); err != nil {
		return fmt.Errorf("port of the guest: %w", err)
	}
	tell("a guest", fmt.Sprintf("A virtual machine has booted, and its own DHCP client got %s. OVN restricts its port to that address.", bound.Addr.Addr()),
		"pod web ping -c 3 %s", bound.Addr.Addr())

	if err := os.WriteFile(filepath.Join(s.Objects, policyFile), []byte(policy), 0o644); err != nil {
		return err
	}
	for {
		if _, err := pingWithin(ctx, s, web, db.address, "3"); err != nil {
			break
		}
	}
	tell("a policy", "A MultiNetworkPolicy isolates db: web can no longer reach it.", "trace db;  rm %s", relative(filepath.Join(s.Objects, policyFile)))

	before, began := web.address, time.Now()
	web.address = s.Lab.Phys.Host(77).String()
	if err := dhcp.give(ctx, s.Lab, web.mac(), web.address); err != nil {
		return err
	}
	if _, err := pinned(ctx, s, web, "port_security"); err != nil {
		return fmt.Errorf("port of web after its address has changed: %w", err)
	}
	tell("an address", fmt.Sprintf("The DHCP server gave web %s instead of %s. The pod and OVN were updated %v later.", web.address, before, time.Since(began).Round(time.Second/10)),
		"pod web ip addr show net1;  trace web")
	return ctx.Err()
}
