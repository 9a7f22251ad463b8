// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// showAnswerFromOVN starts a guest while the DHCP server is stopped. OVN must answer it from a row of DHCP_Options.
func showAnswerFromOVN(ctx context.Context, s *site.Site) error {
	heading("5. OVN answers a guest while the DHCP server is stopped")
	network, err := putNetwork(s, "answered", "ipam", map[string]any{"type": "dhcp", "answer": "ovn"})
	if err != nil {
		return err
	}
	vm, guest, err := addVM(ctx, s, "vm2", network, 0, s.Lab.AddGuest)
	if err != nil {
		return err
	}
	tell("To save time, the guests of the next two VMs are network namespaces instead of emulated machines.")
	tell("vm2 is on a network with \"ipam.answer: ovn\", so its node has leased %s for it.", vm.address)

	if err := s.Lab.DHCP.Stop(); err != nil {
		return err
	}
	if err := guest.Start(ctx); err != nil {
		return err
	}
	bound, err := guest.Await(ctx, "bound", 1)
	if err != nil {
		return err
	}
	if bound.Server.String() != podnet.AnsweringServer || bound.Addr.Addr().String() != vm.address {
		return fmt.Errorf("vm2 got %s from %s, but should get %s from OVN", bound.Addr, bound.Server, vm.address)
	}
	tell("The demo stopped the DHCP server, and then started the guest's DHCP client.")
	tell("OVN, which calls itself %s, answered with %s and this row of DHCP_Options:", bound.Server, vm.address)
	err = showCommand(ctx, s, "row=$(ovn-nbctl get Logical_Switch_Port "+vm.port()+" dhcpv4_options)\novn-nbctl dhcp-options-get-options $row",
		"server_id="+podnet.AnsweringServer)
	if err != nil {
		return err
	}
	if err := awaitReachable(ctx, s, vm); err != nil {
		return err
	}
	if err := s.Lab.DHCP.Start(ctx); err != nil {
		return err
	}
	tell("The guest answered a ping from the physical network. Then the demo started the server again.")
	suggest("dhcp stop; guest vm2 busybox udhcpc -nq -s /bin/true; dhcp start")
	return nil
}

// showLearnedAddress has a guest choose its own address. The daemon of its node is stopped meanwhile, so the address can
// reach the port only through MAC_Binding and the controller.
func showLearnedAddress(ctx context.Context, s *site.Site) error {
	const node = 1
	heading("6. The controller learns a guest's address from MAC_Binding")
	network, err := putNetwork(s, "learned", "learn", podnet.LearnAll)
	if err != nil {
		return err
	}
	vm, guest, err := addVM(ctx, s, "vm3", network, node, s.Lab.AddGuest)
	if err != nil {
		return err
	}
	tell("vm3 is on a network with \"learn: all\", where a guest may choose its own address.")

	if err := s.StopNode(node, syscall.SIGTERM); err != nil {
		return err
	}
	chosen := netip.PrefixFrom(s.Lab.Phys.Host(50), s.Lab.Phys.Subnet.Bits())
	vm.address = chosen.Addr().String()
	if err := useAddress(ctx, guest, chosen, s.Lab.Phys.Gateway); err != nil {
		return err
	}
	tell("Normally a daemon on the node reports addresses. To rule that out, the demo stopped it on %s.", s.Lab.Nodes[node].Name)
	tell("The guest took %s without DHCP, and keeps sending ARP requests. OVN recorded their sender:", vm.address)
	err = showCommand(ctx, s, "ovn-sbctl --columns=logical_port,ip,mac find MAC_Binding ip="+vm.address,
		podnet.LearnerPortName(network.Name), vm.mac())
	if err != nil {
		return err
	}
	if _, err := pinned(ctx, s, vm, "port_security"); err != nil {
		return fmt.Errorf("port of vm3: %w", err)
	}
	tell("The controller read this row, and restricted the guest's port to the address:")
	if err := showCommand(ctx, s, "ovn-nbctl lsp-get-port-security "+vm.port(), vm.address); err != nil {
		return err
	}
	if err := awaitReachable(ctx, s, vm); err != nil {
		return err
	}
	if err := s.StartNode(ctx, node); err != nil {
		return err
	}
	tell("The guest answered a ping from the physical network. Then the demo started the daemon again.")
	suggest("guest vm3 ip addr show eth0; site ping -c 3 %s", vm.address)
	return nil
}

// putNetwork creates a further network on the physical network, which differs from lan in one setting.
func putNetwork(s *site.Site, name, setting string, value any) (site.Network, error) {
	network := s.LAN()
	network.Name = name
	network.Config["name"] = name
	network.Config[setting] = value
	return network, s.PutNetwork(network)
}

// useAddress configures an address in a guest, which then asks for the gateway by ARP until the demo ends. The
// controller deletes a row of MAC_Binding after some minutes, and the next request brings it back for the user to see.
func useAddress(ctx context.Context, guest *lab.Guest, addr netip.Prefix, gateway netip.Addr) error {
	if err := guest.LinkUp(ctx); err != nil {
		return err
	}
	if out, err := guest.Command(ctx, "ip", "addr", "add", addr.String(), "dev", "eth0").CombinedOutput(); err != nil {
		return fmt.Errorf("add %s to the guest: %w: %s", addr, err, out)
	}
	// Each arping reads the address anew, so the user can change it.
	loop := fmt.Sprintf("while :; do busybox arping -c 1 -I eth0 %s; sleep 1; done", gateway)
	return guest.Command(context.WithoutCancel(ctx), "sh", "-c", loop).Start()
}

// showCommand repeats a shell command until its output has all the wanted texts, and then prints the command and the output.
func showCommand(ctx context.Context, s *site.Site, command string, wanted ...string) error {
	var output string
	err := poll.Wait(ctx, func() error {
		cmd := exec.Command("sh", "-c", command)
		cmd.Env = append(os.Environ(), "OVN_NB_DB="+s.Lab.NB, "OVN_SB_DB="+s.Lab.SB)
		out, err := cmd.CombinedOutput()
		output = string(out)
		if err != nil {
			return fmt.Errorf("%s: %w: %s", command, err, output)
		}
		for _, text := range wanted {
			if !strings.Contains(output, text) {
				return fmt.Errorf("%s prints %q, which lacks %s", command, output, text)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for line := range strings.SplitSeq(command, "\n") {
		tell("  $ %s", line)
	}
	for line := range strings.Lines(output) {
		tell("  %s", strings.TrimSpace(line))
	}
	return nil
}
