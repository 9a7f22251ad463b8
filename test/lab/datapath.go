// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"fmt"
	"os"
)

// DatapathEnv is the environment variable that chooses the datapath of every Open vSwitch in a lab: "userspace", which
// is the default, or "kernel". The latter needs the module openvswitch, which the machine of test/kernel has.
const DatapathEnv = "LAB_DATAPATH"

// A datapath is a value of the column datapath_type of a bridge.
type datapath string

const (
	userspaceDatapath datapath = "netdev"
	kernelDatapath    datapath = "system"
)

// chooseDatapath returns the datapath that DatapathEnv names.
func chooseDatapath() (datapath, error) {
	value := os.Getenv(DatapathEnv)
	switch value {
	case "", "userspace":
		return userspaceDatapath, nil
	case "kernel":
		return kernelDatapath, nil
	}
	return "", fmt.Errorf("%s: %q is not userspace or kernel", DatapathEnv, value)
}

// setting returns the argument with which ovs-vsctl gives a bridge the datapath.
func (d datapath) setting() string { return "datapath_type=" + string(d) }

// deviceType returns the type of the network device that the datapath makes for a bridge.
func (d datapath) deviceType() string {
	if d == kernelDatapath {
		return "openvswitch"
	}
	return "tuntap"
}

// UsesKernelDatapath reports whether the kernel's module openvswitch forwards the lab's frames.
func (l *Lab) UsesKernelDatapath() bool { return l.datapath == kernelDatapath }

// TxOffload returns the last argument of "ethtool -K DEVICE tx" for a device that sends into the lab. With the offload,
// frames between the ends of a veth pair never get a checksum. The kernel's datapath keeps the note that the checksum
// is still to be computed, but the userspace datapath loses it.
func (l *Lab) TxOffload() string {
	if l.UsesKernelDatapath() {
		return "on"
	}
	return "off"
}

// DisableTCPSequenceCheck applies the manual's setting for migrations under a policy on the userspace datapath. If the first
// segment that its conntrack sees of a connection follows 64 KiB of lost ones, and the replies are lost too, it drops all
// retransmissions until the entry expires. The kernel's conntrack checks no sequence numbers of such a connection.
func (l *Lab) DisableTCPSequenceCheck(ctx context.Context) error {
	if l.UsesKernelDatapath() {
		return nil
	}
	for _, n := range l.Nodes {
		if _, err := output(n.Command(ctx, "ovs-appctl", "dpctl/ct-disable-tcp-seq-chk")); err != nil {
			return err
		}
	}
	return nil
}

// checkDatapath asks the kernel whether a bridge really has the lab's datapath.
func (v *vswitch) checkDatapath(bridge string) error {
	h, err := v.ns.links()
	if err != nil {
		return err
	}
	defer h.Close()
	link, err := h.LinkByName(bridge)
	if err != nil {
		return fmt.Errorf("find the device of the bridge %s: %w", bridge, err)
	}
	if want := v.lab.datapath.deviceType(); link.Type() != want {
		return fmt.Errorf("the device of the bridge %s has the type %s, not %s", bridge, link.Type(), want)
	}
	return nil
}
