// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// The node's only virtual function. It has no hardware: a veth pair is its interface and its representor.
const (
	vfAddress   = "0000:3b:10.2"
	pfAddress   = "0000:3b:00.0"
	vfIfName    = "vf0"
	vfMAC       = "02:00:00:00:00:99"
	vfMTU       = "1400"
	representor = "rep0"
)

// virtualFunctionFlags makes a fake sysfs with the virtual function, and returns the node daemon's flags for it.
func virtualFunctionFlags(t *testing.T) []string {
	t.Helper()
	sysfs := t.TempDir()
	vf := filepath.Join(sysfs, "bus/pci/devices", vfAddress)
	pf := filepath.Join(sysfs, "bus/pci/devices", pfAddress)
	must(t, os.MkdirAll(filepath.Join(vf, "net", vfIfName), 0o755))
	for file, text := range map[string]string{"vendor": "0x8086", "device": "0x1889", "modalias": "pci:v00008086d00001889", "driver_override": "(null)"} {
		writeFile(t, filepath.Join(vf, file), []byte(text+"\n"))
		writeFile(t, filepath.Join(pf, file), []byte(text+"\n"))
	}
	for link, target := range map[string]string{
		vf + "/physfn":      "../" + pfAddress,
		vf + "/driver":      "../../drivers/iavf",
		vf + "/iommu_group": "../../../kernel/iommu_groups/7",
		pf + "/virtfn0":     "../" + vfAddress,
		pf + "/driver":      "../../drivers/ice",
	} {
		must(t, os.Symlink(target, link))
	}
	return []string{"--sysfs", sysfs, "--representor", vfAddress + "=" + representor}
}

func (s testSite) addVirtualFunction() {
	s.onNode("ip", "link", "add", vfIfName, "mtu", vfMTU, "address", vfMAC, "type", "veth", "peer", "name", representor)
}

func hasVirtualFunction(box sandbox) bool { return box.HostIfName == representor }

// awaitVirtualFunctionReturned waits until the attachment is undone, if one of the sandboxes has the virtual function.
// Its interface must be on the node with the settings from before the ADD, which only the attachment's record holds.
func (s testSite) awaitVirtualFunctionReturned(sandboxes []sandbox) {
	i := slices.IndexFunc(sandboxes, hasVirtualFunction)
	if i < 0 {
		return
	}
	poll.Eventually(s.t, func() error {
		if err := s.Lab.Nodes[0].Command(s.t.Context(), "ip", "link", "show", vfIfName).Run(); err != nil {
			return fmt.Errorf("interface %s is not back on the node: %w", vfIfName, err)
		}
		return noneLeft("records", s.glob(s.StateDir(0), "attachments/"+sandboxes[i].Call.ContainerID+":*"))
	})
	link := string(s.onNode("ip", "-oneline", "link", "show", vfIfName))
	if !strings.Contains(link, vfMAC) || !strings.Contains(link, " mtu "+vfMTU+" ") {
		s.t.Errorf("the virtual function is %s, want MAC address %s and MTU %s", link, vfMAC, vfMTU)
	}
}
