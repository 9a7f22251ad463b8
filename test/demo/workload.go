// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"strings"

	types100 "github.com/containernetworking/cni/pkg/types/100"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// attached is a pod of the demo.
type attached struct {
	name, network, address string
	result                 *types100.Result
}

func (a attached) mac() string  { return a.result.Interfaces[1].Mac }
func (a attached) port() string { return "default." + a.network + "_default_" + a.name }

// attach makes a pod on the i-th node, with a network namespace of the same name, and attaches it.
func attach(ctx context.Context, s *site.Site, pod *corev1.Pod, network site.Network, i int) (attached, error) {
	name := pod.Name
	if err := s.PutPod(pod); err != nil {
		return attached{}, err
	}
	if _, err := s.Lab.AddNetns(name); err != nil {
		return attached{}, err
	}
	result, err := s.CNI(ctx, i, s.Attach("ADD", pod, network, name))
	if err != nil {
		return attached{}, fmt.Errorf("CNI ADD of pod %s: %w", name, err)
	}
	return attached{name, network.Name, result.IPs[0].Address.IP.String(), result}, nil
}

// guestMaker is the lab's AddMachine or AddGuest.
type guestMaker func(ctx context.Context, pod, ifname string, mac net.HardwareAddr, hostName string) (*lab.Guest, error)

// addVM attaches the pod of a virtual machine on the i-th node, and makes its guest, which is still off.
func addVM(ctx context.Context, s *site.Site, name string, network site.Network, i int, addGuest guestMaker) (attached, *lab.Guest, error) {
	m := kubevirt.New("default", name, network.Name)
	pod := m.Start(s.Lab.Nodes[i].Name)
	pod.Name = name // for the user to type
	vm, err := attach(ctx, s, pod, network, i)
	if err != nil {
		return vm, nil, err
	}
	mac, err := net.ParseMAC(vm.mac())
	if err != nil {
		return vm, nil, err
	}
	guest, err := addGuest(ctx, name, m.Interface("nic1"), mac, name)
	return vm, guest, err
}

// pinned waits until a column of the pod's logical port has its addresses.
func pinned(ctx context.Context, s *site.Site, a attached, column string) (string, error) {
	want := a.mac() + " " + a.address
	return want, poll.Wait(ctx, func() error {
		got, err := s.Lab.Nbctl(ctx, "--bare", "--columns="+column, "list", "Logical_Switch_Port", a.port())
		if err != nil {
			return err
		}
		if got = strings.TrimSpace(got); got != want {
			return fmt.Errorf("%s is %q, but should be %q", column, got, want)
		}
		return nil
	})
}

// awaitReachable waits until a pod or its guest answers a ping from the physical network.
func awaitReachable(ctx context.Context, s *site.Site, a attached) error {
	return poll.Wait(ctx, func() error {
		_, err := pingFromSite(ctx, s, a)
		return err
	})
}

func pingFromSite(ctx context.Context, s *site.Site, a attached) (string, error) {
	return ping(s.Lab.InPhys(ctx, "ping", "-c", "1", "-w", "5", a.address))
}

// ping runs a command that pings a host, and says how long the answer took.
func ping(cmd *exec.Cmd) (string, error) {
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("ping: %w: %s", err, out)
	}
	_, rest, _ := strings.Cut(string(out), "time=")
	took, _, _ := strings.Cut(rest, "\n")
	return "answered in " + took, nil
}
