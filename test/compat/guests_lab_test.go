// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/tools/txtar"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// These are the names of the recorded VMs, and of their pods.
const (
	// quietVM has leased its address once, and the node has renewed the lease since.
	quietVM = "quiet"
	// auditedVM is in audit mode, and has auditedHost behind its NIC.
	auditedVM = "audit"
	// trunkVM has the tagged VLAN trunkVLAN.
	trunkVM = "trunk"
)

// auditedHost has addresses that no grant allows.
var auditedHost = sender{Addr: "10.1.192.77", MAC: "02:57:00:00:00:77"}

const (
	auditGrantFile = "audit-grant.yaml"
	auditGrant     = `apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: audit}
spec:
  network: {networkAttachmentDefinition: default/lan}
  namespaces: [default]
  portSecurity: Audit
  podSelector: {matchLabels: {vm.kubevirt.io/name: audit}}
`
)

// TestStoredDataOfGuests upgrades a node with running guests: one whose lease the node renews, one in audit mode, and one
// with a trunk.
func TestStoredDataOfGuests(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.MoreCases)
	t.Parallel()
	forEachFormat(t, "stored-guests.txtar", recordGuests, func(t *testing.T, name string, archive []byte) {
		s, sandboxes := replay(t, archive)
		guests := map[string]*lab.Guest{}
		for _, box := range sandboxes {
			guests[box.Pod] = s.addRunningGuest(box, box.Pod)
		}
		audited := sandboxOf(sandboxes, auditedVM)
		host := s.addAuditedHost(guests[auditedVM])
		vlan := decodeAll[taggedVLAN](t, parseRecording(archive)["vlan"])[0]
		gateway := s.restoreVLAN(vlan, sandboxOf(sandboxes, trunkVM), guests[trunkVM])
		stored := s.facts(sandboxes)
		storedAudit := s.auditReport(audited)

		s.upgrade(sandboxes)
		if name != withoutAuditFindings {
			s.checkAuditContinues(audited, storedAudit)
		}
		s.checkRenewalForGuest(sandboxOf(sandboxes, quietVM))
		s.awaitRenewalsRecorded()
		s.checkKept(stored, s.facts(sandboxes), migrated[name]...)
		for _, box := range sandboxes {
			s.awaitGuest(box)
		}
		poll.Eventually(t, func() error { return s.ping(gateway, vlan.Leased.Addr().String()) })
		s.checkAuditModeEnds(audited, host)
		for _, box := range sandboxes {
			must(t, s.call("DEL", box))
		}
		s.awaitNothingLeft(sandboxes)
		s.checkRowsRemoved()
	})
}

func recordGuests(t *testing.T, source string) []byte {
	s := setup{}.start(t, source)
	sandboxes := []sandbox{s.bootQuietVM(), s.bootAuditedVM()}
	box, vlan := s.bootTrunkVM()
	files := slices.Concat(
		s.stopAndRecord(append(sandboxes, box)),
		readTree(t, "objects", s.Objects),
		[]txtar.File{{Name: "vlan", Data: encodeAll(t, []taggedVLAN{vlan})}},
	)
	return txtar.Format(&txtar.Archive{Files: files})
}

// bootQuietVM starts a VM, and waits until the node has renewed its lease. The first lease is from Kea, because dnsmasq
// gives none that is short enough. Kea's first address is in dnsmasq's range too.
func (s testSite) bootQuietVM() sandbox {
	kea, err := s.Lab.StartKea(s.t.Context(), 24*time.Second)
	must(s.t, err)
	box := s.bootVMThatLeasesOnce(quietVM, "lan")
	must(s.t, kea.Stop())
	must(s.t, s.Lab.DHCP.Start(s.t.Context()))
	s.awaitEntry(box, "a renewal by the node", func(e podnet.Entry) bool { return e.DHCP.Renewal.ByNode })
	return box
}

// checkRenewalForGuest moves the node's clock beyond T2. The daemon must renew the lease with the guest's client identifier
// and host name, which it can know only from the recording.
func (s testSite) checkRenewalForGuest(box sandbox) {
	only := []sandbox{box}
	want := s.serverLeases(only)[0]
	// Otherwise the server would keep these, even if the request lacked them.
	s.restoreServerLeases(recording{})
	s.restartNodeLater(11 * time.Hour)
	s.awaitRenewed(only)
	s.checkNoRestart(only)
	poll.Eventually(s.t, func() error {
		got := s.serverLeases(only)
		if len(got) != 1 || got[0].Hostname != want.Hostname || !bytes.Equal(got[0].ClientID, want.ClientID) {
			return fmt.Errorf("the server has %+v, want the host name and client identifier of %+v", got, want)
		}
		return nil
	})
}

// awaitRenewalsRecorded waits until each attachment's record has a lease from after the clock was moved. Only then does a
// record show which of its values the current build has kept.
func (s testSite) awaitRenewalsRecorded() {
	type record struct {
		Watched struct {
			State struct{ Lease struct{ Acquired time.Time } }
		}
	}
	for _, path := range s.glob(s.StateDir(s.node), "attachments/*.json") {
		poll.Eventually(s.t, poll.True("a renewed lease in "+path, func() bool {
			versions := lines(readFile(s.t, path))
			var last record
			err := json.Unmarshal([]byte(versions[len(versions)-1]), &last)
			return err == nil && time.Until(last.Watched.State.Lease.Acquired) > time.Hour
		}))
	}
}

// bootAuditedVM starts a VM in audit mode, and waits until the node has reported the host behind it.
func (s testSite) bootAuditedVM() sandbox {
	writeFile(s.t, filepath.Join(s.Objects, auditGrantFile), []byte(auditGrant))
	box, guest := s.bootVM(kubevirt.New("default", auditedVM, "default/lan"), auditedVM)
	s.addAuditedHost(guest)
	poll.Eventually(s.t, poll.True("findings in the annotation of pod "+box.Pod, func() bool {
		report := s.auditReport(box)
		return len(report.Findings) > 0 && !report.Watch.Since.IsZero()
	}))
	return box
}

// addAuditedHost starts auditedHost behind a guest, waits until it reaches the gateway, and returns its network namespace.
func (s testSite) addAuditedHost(guest *lab.Guest) string {
	const netns = "audited-host"
	path, _ := s.addNetns(netns)
	s.inPod(guest.Netns, "ip", "link", "add", "nested", "link", "eth0", "address", auditedHost.MAC, "netns", path, "type", "macvlan")
	s.inPod(netns, "ip", "link", "set", "nested", "addrgenmode", "none")
	s.inPod(netns, "ip", "link", "set", "nested", "up")
	s.inPod(netns, "ip", "addr", "add", auditedHost.Addr+"/24", "dev", "nested")
	poll.Eventually(s.t, func() error { return s.ping(netns, s.Lab.Phys.Gateway.String()) })
	return netns
}

// checkAuditModeEnds checks that the host behind a guest has its traffic until the recorded grant is deleted.
func (s testSite) checkAuditModeEnds(box sandbox, host string) {
	gateway := s.Lab.Phys.Gateway.String()
	poll.Eventually(s.t, func() error { return s.ping(host, gateway) })
	must(s.t, os.Remove(filepath.Join(s.Objects, auditGrantFile)))
	s.awaitPinnedPort(box)
	poll.Eventually(s.t, poll.True("port security to stop the host behind pod "+box.Pod, func() bool { return s.ping(host, gateway) != nil }))
	s.awaitGuest(box)
}
