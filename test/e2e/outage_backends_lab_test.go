//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestDatabasesRestored restores OVN's databases from a backup, made before one pod went and another came. The
// controller must bring them up to date, and must not replace rows that were right.
func TestDatabasesRestored(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	stays, home := w.newPod("stays", 0)
	_, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", stays, w.lan, home)))
	goes, netns := w.newPod("goes", 0)
	old := w.Attach("ADD", goes, w.lan, netns)
	w.callCNI(0, old)
	w.waitForPodAddress(stays, home, addr)
	w.nbctl("--wait=hv", "sync")
	row := w.nbctl("--bare", "--columns=_uuid", "find", "Logical_Switch_Port", "name=default.lan_default_stays")

	databases := []string{"central/ovnnb_db", "central/ovnsb_db"}
	backup := map[string][]byte{}
	for _, name := range databases {
		path := filepath.Join(w.Lab.Dir, name)
		w.runOnNode(0, "ovs-appctl", "-t", path+".ctl", "ovsdb-server/compact")
		data, err := os.ReadFile(path + ".db")
		w.must(err)
		backup[name] = data
	}
	old.Command = "DEL"
	w.callCNI(0, old)
	w.must(w.Delete("pod", "default", "goes"))
	comes, netns := w.newPod("comes", 0)
	_, newer := resultAddresses(t, w.callCNI(0, w.Attach("ADD", comes, w.lan, netns)))

	for _, name := range databases {
		start, err := w.Lab.Kill(name)
		w.must(err)
		w.must(os.WriteFile(filepath.Join(w.Lab.Dir, name+".db"), backup[name], 0o644))
		w.must(start())
	}
	w.eventually(func() string {
		rows, err := w.Lab.Nbctl(t.Context(), "--bare", "--columns=name", "list", "Logical_Switch_Port")
		if err != nil || strings.Contains(rows, "goes") || !strings.Contains(rows, "comes") {
			return fmt.Sprintf("the ports are %q (%v)", rows, err)
		}
		return ""
	})
	w.waitForPodAddress(stays, home, addr)
	w.waitForPodAddress(comes, netns, newer)
	w.nbctl("--wait=hv", "sync")
	for _, in := range []string{home, netns} {
		w.waitForPing(in, w.Lab.Phys.Gateway.String())
	}
	if now := w.nbctl("--bare", "--columns=_uuid", "find", "Logical_Switch_Port", "name=default.lan_default_stays"); now != row {
		t.Errorf("the port that was right is row %s, it was %s", now, row)
	}
}

// TestNodeComesBack cuts a node off while its pod is made again on another node. When the node is back after three
// days, it must not disturb the new pod, neither before the runtime's late DEL nor after it.
func TestNodeComesBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: quickRenewalArgs}})
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	mac, addr := resultAddresses(t, w.callCNI(0, call))
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.must(w.Lab.Nodes[0].StopController())
	w.setUplink("down")

	w.must(w.Delete("pod", "default", "web"))
	successor := w.Pod("default", "web", 1, "uid-successor")
	w.must(w.PutPod(successor))
	if _, got := resultAddresses(t, w.callCNI(1, w.Attach("ADD", successor, w.lan, w.addNetns("successor")))); got != addr {
		t.Errorf("the successor has %s, the pod had %s", got, addr)
	}
	w.setUplink("up")
	w.must(w.Lab.Nodes[0].StartController())
	w.nbctl("--wait=hv", "sync") // Until then, Open vSwitch has the flows of the old pod.
	discovers := strings.Count(w.Lab.DHCP.Log(), "DHCPDISCOVER")
	w.must(w.SetBootClock(0, 72*time.Hour)) // the pod's lease was for 12 hours
	w.must(w.StartNode(t.Context(), 0))
	undisturbed := func(when string) {
		t.Helper()
		acks := strings.Count(w.Lab.DHCP.Log(), "DHCPACK")
		w.waitForServerLog("DHCPACK", acks+2) // long enough for both pods to renew
		if n := strings.Count(w.Lab.DHCP.Log(), "DHCPDISCOVER") - discovers; n > 0 {
			t.Errorf("%s the server got %d DISCOVERs for the deleted pod", when, n)
		}
		w.assertPing("successor", w.Lab.Phys.Gateway.String())
		e, ok := w.entry(successor, "default/lan")
		if l := w.lease(mac.String()); l == nil || l.Addr != addr.Addr() || !ok || len(e.Addrs) != 1 || e.Addrs[0] != addr {
			t.Errorf("%s the successor has the lease %+v and the entry %+v", when, l, e)
		}
		if got := w.nbctl("lsp-get-addresses", "default.lan_default_web"); got != mac.String()+" "+addr.Addr().String() {
			t.Errorf("%s OVN has %q", when, got)
		}
	}
	undisturbed("when the node is back")
	call.Command = "DEL"
	w.callCNI(0, call)
	undisturbed("after the late DEL")
	w.eventually(func() string {
		if left := w.records("attachments"); len(left) > 0 {
			return fmt.Sprintf("records are left: %v", left)
		}
		return ""
	})
	if n := strings.Count(w.Lab.DHCP.Log(), "DHCPRELEASE"); n != 0 {
		t.Errorf("the successor's lease was released %d times", n)
	}
}

// TestStateReadOnly makes the disk with the node daemon's records read-only for a while. Existing pods must
// keep their leases. An ADD must fail with the cause, and leave nothing behind.
func TestStateReadOnly(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: quickRenewalArgs}})
	state := w.StateDir(0)
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.runOnNode(0, "mount", "-t", "tmpfs", "tmpfs", state)
	w.must(w.StartNode(t.Context(), 0))
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	_, addr := resultAddresses(t, w.callCNI(0, call))
	w.waitForPodAddress(pod, netns, addr)
	before := w.snapshot(0)
	other, otherNetns := w.newPod("other", 0)
	// The file system itself can't become read-only while a file is open for writing, but the mount can.
	w.runOnNode(0, "mount", "-o", "remount,bind,ro", state)
	if _, err := w.CNI(t.Context(), 0, w.Attach("ADD", other, w.lan, otherNetns)); err == nil || !strings.Contains(err.Error(), "read-only file system") {
		t.Errorf("an ADD without a disk to write to ended with %v", err)
	}
	w.waitForCleanup(0, before)
	w.waitForServerLog("DHCPACK", strings.Count(w.Lab.DHCP.Log(), "DHCPACK")+2)
	w.waitForPodAddress(pod, netns, addr)
	w.runOnNode(0, "mount", "-o", "remount,bind,rw", state)
	w.callCNI(0, w.Attach("ADD", other, w.lan, otherNetns))
	call.Command = "DEL"
	w.callCNI(0, call)
	w.waitForNoLease(pod)
}

// TestStateRestored restores the node daemon's records from a backup, made before one pod went and another
// came. Existing pods must keep their leases, and nothing of the deleted pod may come back.
func TestStateRestored(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: quickRenewalArgs}})
	stays, home := w.newPod("stays", 0)
	_, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", stays, w.lan, home)))
	before := w.snapshot(0)
	goes, netns := w.newPod("goes", 0)
	call := w.Attach("ADD", goes, w.lan, netns)
	w.callCNI(0, call)

	state, backup := w.StateDir(0), filepath.Join(t.TempDir(), "state")
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(os.CopyFS(backup, os.DirFS(state)))
	w.must(w.StartNode(t.Context(), 0))
	call.Command = "DEL"
	w.callCNI(0, call)
	w.must(w.Delete("pod", "default", "goes"))
	w.must(w.Lab.DelNetns(netns))
	comes, netns := w.newPod("comes", 0)
	call = w.Attach("ADD", comes, w.lan, netns)
	_, newer := resultAddresses(t, w.callCNI(0, call))
	machine := w.newVM("vm1", 0)
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(os.RemoveAll(state))
	w.must(os.CopyFS(state, os.DirFS(backup)))
	w.must(w.StartNode(t.Context(), 0))

	for _, addr := range []netip.Prefix{addr, newer} {
		ack := "DHCPACK(" + w.Lab.Phys.Bridge + ") " + addr.Addr().String() + " "
		w.waitForServerLog(ack, strings.Count(w.Lab.DHCP.Log(), ack)+2)
	}
	w.waitForPodAddress(stays, home, addr)
	w.waitForPodAddress(comes, netns, newer)
	w.waitForNoLease(goes)
	w.waitForVMAddress(machine, podnet.StateBound, w.restartDHCPClient(w.addGuest(machine), 1, duidArgs(1)...))
	for _, call := range []site.Call{call, machine.call} {
		call.Command = "DEL"
		w.callCNI(0, call)
	}
	w.waitForNoLease(comes) // its record was lost, and made again
	w.eventually(func() string {
		if now := w.snapshot(0); now["records"] != before["records"] || now["links"] != before["links"] {
			return fmt.Sprintf("there is %v, before there was %v", now, before)
		}
		return ""
	})
}

// TestRebootWithoutAPI reboots a node while the API is away. The pod must get the same address in its next
// sandbox, and nothing of the former sandbox may be left.
func TestRebootWithoutAPI(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{})
	before := w.snapshot(0)
	pod, netns := w.newPod("web", 0)
	_, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", pod, w.lan, netns)))
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.must(w.Lab.DelNetns(netns))
	// A controller exits if the API is away for long. Kubernetes starts it again, as the test does below.
	w.must(w.StopController(0, syscall.SIGTERM))
	w.must(w.api.StopAPIServer())
	w.must(w.StartNode(t.Context(), 0))
	w.must(w.api.StartAPIServer(t.Context()))
	w.must(w.StartController())

	next := w.addNetns("next")
	call := w.Attach("ADD", pod, w.lan, next)
	if _, got := resultAddresses(t, w.callCNI(0, call)); got != addr {
		t.Errorf("after the reboot the pod has %s, before it had %s", got, addr)
	}
	w.assertPing(next, w.Lab.Phys.Gateway.String())
	call.Command = "DEL"
	w.callCNI(0, call)
	w.waitForNoLease(pod)
	w.must(w.Delete("pod", "default", "web"))
	w.eventually(func() string {
		if now := w.snapshot(0); !maps.Equal(now, before) {
			return fmt.Sprintf("there is %v, before there was %v", now, before)
		}
		return ""
	})
}
