// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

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

// serverArgs returns dnsmasq's arguments. The pod web renews its lease every three seconds, so that it soon notices a
// change. That ends when it has a reservation, for which dnsmasq sets the tag "known".
func serverArgs(f folder) ([]string, error) {
	web := podnet.DeriveMAC("site", "default", "web", "default/lan")
	args := []string{
		"--dhcp-hostsfile=" + f.hosts(),
		"--dhcp-mac=set:web," + web.String(),
		"--dhcp-option=tag:web,tag:!known,option:T1,3",
		"--dhcp-option=tag:web,tag:!known,option:T2,4",
	}
	return args, os.WriteFile(f.hosts(), nil, 0o644)
}

// showGuest waits until the emulated machine has booted, and OVN has its address.
func showGuest(ctx context.Context, s *site.Site, vm attached, guest *lab.Guest) error {
	heading("2. A virtual machine (VM) gets its address with its own DHCP client")
	bound, err := guest.Await(ctx, "bound", 1)
	if err != nil {
		return err
	}
	vm.address = bound.Addr.Addr().String()
	if _, err := pinned(ctx, s, vm, "port_security"); err != nil {
		return fmt.Errorf("port of vm: %w", err)
	}
	if err := awaitReachable(ctx, s, vm); err != nil {
		return err
	}
	tell("QEMU has booted Linux in the VM named vm. This guest got %s from the DHCP server.", vm.address)
	tell("Its OVN port is restricted to that address. The guest answered a ping from the physical network.")
	suggest("site ping -c 3 %s; trace vm", vm.address)
	return nil
}

// showPolicy isolates the pod db.
func showPolicy(ctx context.Context, s *site.Site, web, db attached) error {
	heading("3. A network policy isolates a pod")
	path := filepath.Join(s.Objects, policyFile)
	if err := os.WriteFile(path, []byte(policy), 0o644); err != nil {
		return err
	}
	err := poll.Wait(ctx, func() error {
		if _, err := ping(s.Lab.InNetns(ctx, web.name, "ping", "-c", "1", "-w", "2", db.address)); err == nil {
			return errors.New("web still reaches db in spite of the policy")
		}
		if _, err := ping(s.Lab.InPhys(ctx, "ping", "-c", "1", "-w", "1", db.address)); err == nil {
			return errors.New("the physical network still reaches db in spite of the policy")
		}
		return nil
	})
	// A ping also fails if the context has ended.
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	tell("The demo added a MultiNetworkPolicy. Now db answers no ping from web or from the physical network.")
	suggest("trace db; rm %s; sleep 1; site ping -c 3 %s", relative(path), db.address)
	return nil
}

// showAddressChange reserves another address for the pod web. From then on, web renews its lease at the usual time.
func showAddressChange(ctx context.Context, s *site.Site, f folder, web attached) error {
	heading("4. The DHCP server changes a pod's address")
	before := web.address
	web.address = s.Lab.Phys.Host(77).String()
	if err := os.WriteFile(f.hosts(), []byte(web.mac()+","+web.address+"\n"), 0o644); err != nil {
		return err
	}
	began := time.Now()
	if err := s.Lab.DHCP.Reload(); err != nil {
		return err
	}
	if _, err := pinned(ctx, s, web, "port_security"); err != nil {
		return fmt.Errorf("port of web after its address has changed: %w", err)
	}
	if err := awaitReachable(ctx, s, web); err != nil {
		return err
	}
	tell("The demo reserved %s for web, which had %s and renewed its lease every 3 seconds.", web.address, before)
	tell("After %.1f seconds, the pod and its port had the new address, and the physical network reached it.", time.Since(began).Seconds())
	suggest("pod web ip addr show net1; trace web")
	return nil
}
