// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/skel"
	types100 "github.com/containernetworking/cni/pkg/types/100"
	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
	"golang.org/x/tools/txtar"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestStoredDataOfDHCPCommand starts the current build's dhcp command on the state directory of each release.
func TestStoredDataOfDHCPCommand(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.MoreCases)
	t.Parallel()
	forEachFormat(t, "stored-dhcp.txtar", recordDHCPCommand, func(t *testing.T, name string, archive []byte) {
		h := newDHCPHost(t, checkout)
		files := h.relocate(parseRecording(archive), h.addInterface)
		files.extract(t, "state", h.stateDir)
		h.restoreServerLeases(files)
		sandboxes := decodeAll[sandbox](t, files["sandboxes"])
		h.awaitGateway(sandboxes)
		stored := recordFacts(t, h.stateDir)
		clientIDs := h.clientIDs(sandboxes)

		stop := h.startDaemon()
		h.checkAddresses(sandboxes)
		stop()

		before := readTree(t, "state", h.stateDir)
		clock, err := lab.NewClock(7 * time.Hour) // beyond T1
		must(t, err)
		defer clock.Close()
		h.startDaemon(clock.Command()...)
		h.awaitRenewed(sandboxes)
		h.awaitLeasesRewritten(sandboxes, h.stateDir, before)
		h.checkAddresses(sandboxes)
		h.checkNoRestart(sandboxes)
		h.checkKept(stored, recordFacts(t, h.stateDir), migrated[name]...)
		h.checkReleased(sandboxes)

		for _, box := range sandboxes {
			h.addInterface(box)
			h.allocate(box.Call)
		}
		poll.Eventually(t, poll.Missing(func() string {
			if diff := cmp.Diff(clientIDs, h.clientIDs(sandboxes)); diff != "" {
				return "client identifiers of new attachments (-recorded +now):\n" + diff
			}
			return ""
		}))
	})
}

// recordDHCPCommand runs a release's dhcp command for a pod of each plugin, and returns all that it has stored.
func recordDHCPCommand(t *testing.T, source string) []byte {
	h := newDHCPHost(t, source)
	stop := h.startDaemon()
	const ipam = `"ipam": {"type": "dhcp", "priority": 50, "provide": [{"option": "host-name", "fromArg": "K8S_POD_NAME"}]}`
	sandboxes := []sandbox{
		h.attachPod("macvlan", "02:00:00:00:01:01", `{"cniVersion": "1.0.0", "name": "lan", "type": "macvlan", "master": "eth0", `+ipam+`}`),
		h.attachPod("bridge", "02:00:00:00:01:02", `{"cniVersion": "1.0.0", "name": "lan", "type": "bridge", "bridge": "cni0", `+ipam+`}`),
	}
	h.awaitGateway(sandboxes)
	stop()
	must(t, h.Lab.DHCP.Stop())
	files := []txtar.File{
		{Name: "machine", Data: encodeAll(t, []machine{thisMachine(t)})},
		{Name: "sandboxes", Data: encodeAll(t, sandboxes)},
		{Name: "server-leases", Data: readFile(t, h.serverLeaseFile())},
	}
	return txtar.Format(&txtar.Archive{Files: append(files, readTree(t, "state", h.stateDir)...)})
}

// dhcpHostNetns is the name of a dhcpHost's network namespace.
const dhcpHostNetns = "host"

// dhcpHost is a node without OVN that runs the dhcp command. Its device eth0 and its bridge cni0 are on the physical
// network. The test does the work of the CNI plugins macvlan, bridge and dhcp itself, so it doesn't need them.
type dhcpHost struct {
	testSite
	program, socket, stateDir string
}

func newDHCPHost(t *testing.T, source string) dhcpHost {
	t.Helper()
	program := filepath.Join(commands(t, source), "ovn-dhcp-ipam")
	l := lab.New(t, lab.Options{DNSMasqArgs: []string{"--dhcp-option=option:dns-server,10.1.192.2", "--dhcp-option=option:domain-name,example.org"}})
	h := dhcpHost{
		testSite: testSite{Site: &site.Site{Lab: l}, t: t},
		program:  program,
		socket:   filepath.Join(l.Dir, "dhcp.sock"),
		stateDir: filepath.Join(l.Dir, "dhcp-state"),
	}
	h.configureRouter()
	netns, _ := h.addNetns(dhcpHostNetns)
	for _, device := range []string{"eth0", "eth1"} {
		output(t, l.InPhys(t.Context(), "ip", "link", "add", "host-"+device, "up", "master", l.Phys.Bridge, "type", "veth", "peer", "name", device, "netns", netns))
	}
	h.inPod(dhcpHostNetns, "ip", "link", "add", "cni0", "up", "type", "bridge")
	h.inPod(dhcpHostNetns, "ip", "link", "set", "eth0", "up")
	h.inPod(dhcpHostNetns, "ip", "link", "set", "eth1", "up", "master", "cni0")
	return h
}

// startDaemon starts the dhcp command, as an argument of wrapper if there is one, and returns when it listens.
func (h dhcpHost) startDaemon(wrapper ...string) (stop func()) {
	limit, err := shipped.Wrapper("dhcp")
	must(h.t, err)
	args := slices.Concat(wrapper, limit, []string{h.program, "dhcp", "--socket", h.socket, "--state-dir", h.stateDir, "--log-level", "debug"})
	process, stop := h.startDHCPCommand(h.Lab.InNetns(context.WithoutCancel(h.t.Context()), dhcpHostNetns, args[0], args[1:]...))
	poll.Eventually(h.t, func() error {
		select {
		case <-process.Ended:
			h.t.Fatal("the dhcp command has ended")
		default:
		}
		conn, err := net.Dial("unix", h.socket)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return stop
}

// addInterface creates a pod's interface as the plugin does that the pod is named after.
func (h dhcpHost) addInterface(box sandbox) {
	device := []string{"name", box.Call.IfName, "address", box.MAC, "netns", box.Call.Netns}
	if box.Pod == "macvlan" {
		h.inPod(dhcpHostNetns, "ip", slices.Concat([]string{"link", "add", "link", "eth0"}, device, []string{"type", "macvlan"})...)
		return
	}
	h.inPod(dhcpHostNetns, "ip", slices.Concat([]string{"link", "add", "veth0", "up", "master", "cni0", "type", "veth", "peer"}, device)...)
}

func (h dhcpHost) attachPod(plugin, mac, config string) sandbox {
	netns, inode := h.addNetns(sandboxPrefix + plugin)
	box := sandbox{Pod: plugin, MAC: mac, NetnsInode: inode, Call: site.Call{
		Command: "ADD", ContainerID: sandboxPrefix + plugin, Netns: netns, IfName: "net1",
		Args: "IgnoreUnknown=1;K8S_POD_NAMESPACE=default;K8S_POD_NAME=" + plugin, Config: []byte(config),
	}}
	h.addInterface(box)
	ip := h.allocate(box.Call).IPs[0]
	box.Leased = ip.Address.IP.String()
	box.LinkID = h.linkID(box.Call)
	box.InterfaceAddrs = []string{ip.Address.String()}
	box.Routes = []string{fmt.Sprintf("default via %s metric 50", ip.Gateway)}
	h.configureInterface(box.Call, box.podInterface)
	return box
}

// callDaemon makes the remote procedure call of the CNI plugin dhcp.
func (h dhcpHost) callDaemon(method string, call site.Call, result any) {
	h.t.Helper()
	client, err := rpc.DialHTTP("unix", h.socket)
	must(h.t, err)
	defer client.Close()
	args := skel.CmdArgs{ContainerID: call.ContainerID, Netns: call.Netns, IfName: call.IfName, Args: call.Args, StdinData: call.Config}
	if err := client.Call(method, &args, result); err != nil {
		h.t.Fatalf("%s for %s: %v", method, call.ContainerID, err)
	}
}

// allocate makes the call of both an ADD and a CHECK.
func (h dhcpHost) allocate(call site.Call) *types100.Result {
	h.t.Helper()
	var result types100.Result
	h.callDaemon("DHCP.Allocate", call, &result)
	return &result
}

// checkAddresses checks that a CHECK reports the recorded address of each pod.
func (h dhcpHost) checkAddresses(sandboxes []sandbox) {
	for _, box := range sandboxes {
		if got := h.allocate(box.Call).IPs[0].Address.String(); got != box.InterfaceAddrs[0] {
			h.t.Errorf("address of pod %s = %s, want %s", box.Pod, got, box.InterfaceAddrs[0])
		}
	}
}

// checkReleased makes the DELs. It deletes each interface first, as the plugin bridge does, so the daemon can send
// the RELEASE only through the host's device that the record names.
func (h dhcpHost) checkReleased(sandboxes []sandbox) {
	for _, box := range sandboxes {
		h.inPod(box.Call.ContainerID, "ip", "link", "delete", box.Call.IfName)
		h.callDaemon("DHCP.Release", box.Call, &struct{}{})
	}
	poll.Eventually(h.t, func() error {
		return errors.Join(
			noneLeft("leases at the server", h.serverLeases(sandboxes)),
			noneLeft("records", h.glob(h.stateDir, "*/*.json*")),
		)
	})
}

// clientIDs returns the client identifiers of the server's leases, by MAC address.
func (h dhcpHost) clientIDs(sandboxes []sandbox) map[string]string {
	ids := map[string]string{}
	for _, lease := range h.serverLeases(sandboxes) {
		ids[lease.MAC.String()] = string(lease.ClientID)
	}
	return ids
}

// linkID returns the cookie of a pod's network namespace and the index of its interface, in the released format.
// It doesn't call dhcp.Link.ID, so that a change of that format fails the test.
func (s testSite) linkID(call site.Call) string {
	var cookie uint64
	must(s.t, ns.WithNetNSPath(call.Netns, func(ns.NetNS) error {
		socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(socket)
		cookie, err = unix.GetsockoptUint64(socket, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE)
		if errors.Is(err, unix.ENOPROTOOPT) {
			return nil // before Linux 5.14, the cookie counts as 0
		}
		return err
	}))
	index, _, _ := strings.Cut(string(s.inPod(call.ContainerID, "ip", "-oneline", "link", "show", call.IfName)), ":")
	return fmt.Sprintf("%d/%s", cookie, index)
}
