// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// troubledEntry returns an entry with the node's and the controller's problems, which are items of JSON lists.
func troubledEntry(nad, ofNode, ofController string) string {
	return fmt.Sprintf(`"default/%s":{"mac_address":"02:00:00:00:00:20","ipam_mode":"dhcp","ip_addresses":["192.0.2.20/24"],"dhcp":{"state":"bound"},`+
		`"node_problems":{"problems":[%s]},"port_problems":{"problems":[%s]}}`, nad, ofNode, ofController)
}

func problemText(reason string) string {
	return fmt.Sprintf(`{"reason":%q,"message":"it was seen"}`, reason)
}

// launcherText returns the running pod of a VM.
func launcherText(name string, entries ...string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {namespace: default, name: %s, uid: %[1]s, labels: {vm.kubevirt.io/name: %[1]s},
  annotations: {k8s.ovn.org/pod-networks: '{%s}'}}, spec: {nodeName: node1}, status: {phase: Running}}`, name, strings.Join(entries, ","))
}

func TestCommandsBeginWithTheCause(t *testing.T) {
	for name, test := range map[string]struct{ ofNode, ofController, cause, remedy string }{
		"a clone":        {problemText("DuplicateAddress"), problemText("DHCPClientIDInUse"), "DHCPClientIDInUse", "give a cloned VM's guest"},
		"a pool's MAC":   {problemText("InterfaceBroken"), problemText("MACAddressInUse"), "MACAddressInUse", "change or remove macAddress in the VM"},
		"a broken link":  {problemText("InterfaceBroken"), "", "InterfaceBroken", "repair the interface"},
		"a lost mapping": {problemText("SiteUnreachable") + "," + problemText("NoBridgeMapping"), "", "NoBridgeMapping", "add the physical network to the node's"},
	} {
		flags := serveTenant(t, launcherText("vm", troubledEntry("lan", test.ofNode, test.ofController)))
		health, _ := runMain(t, strings.Fields("health"+flags))
		if !strings.HasPrefix(health, "OUTAGE: "+test.cause) || strings.Count(health, "observed:") != 1 || !strings.Contains(health, "what to do: "+test.remedy) {
			t.Errorf("%s: want only %s, and first to %s:\n%s", name, test.cause, test.remedy, health)
		}
		if status, _ := runMain(t, strings.Fields("status pod/vm"+flags)); !strings.Contains(status, "   "+test.cause) {
			t.Errorf("%s: the problems don't begin with %s:\n%s", name, test.cause, status)
		}
	}
}

func TestLostMappingIsOneBlock(t *testing.T) {
	lost := problemText("NoBridgeMapping")
	flags := serveTenant(t, localnetNAD("dmz", "dmz", 2), launcherText("vm", troubledEntry("lan", lost, ""), troubledEntry("dmz", lost, "")))
	for _, line := range []string{"health", "health --full"} {
		if out, _ := runMain(t, strings.Fields(line+flags)); strings.Count(out, "OUTAGE") != 1 || !regexp.MustCompile(`\(node node1\) on networks \S*dmz, \S*lan`).MatchString(out) {
			t.Errorf("%s:\n%s", line, out)
		}
	}
}

func TestHealthListsUncreatedNetwork(t *testing.T) {
	const network = `{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: blue},
  status: {conditions: [{type: NetworkCreated, status: "%s", reason: NetworkAttachmentDefinitionSyncError, message: a foreign NAD exists}]}}`
	const waiting = `{apiVersion: v1, kind: Pod, metadata: {namespace: default, name: new, uid: new, annotations: {k8s.v1.cni.cncf.io/networks: blue}},
  spec: {nodeName: node1}, status: {phase: Pending}}`
	for want, objects := range map[string][]string{
		`^State: +healthy`: {fmt.Sprintf(network, "True")},
		`(?s)^AT RISK: NetworkAttachmentDefinitionSyncError \(network blue\).*a foreign NAD exists.*\nblue `: {fmt.Sprintf(network, "False")},
		`(?s)^OUTAGE: NetworkAttachmentDefinitionSyncError.*default/blue does not exist`:                     {fmt.Sprintf(network, "False"), waiting},
	} {
		out, _ := runMain(t, strings.Fields("health"+serveTenant(t, objects...)))
		if !regexp.MustCompile(want).MatchString(out) || strings.Count(out, "observed:") > 1 {
			t.Errorf("want %s in at most one block:\n%s", want, out)
		}
	}
}

func TestTraceHandlesSilentDaemonOnce(t *testing.T) {
	pod := launcherText("vm", troubledEntry("lan", "", ""), troubledEntry("dmz", "", ""))
	handler := objectHandler(t, slices.Concat(workingCluster(), []string{localnetNAD("dmz", "dmz", 2), pod})...)
	var lists atomic.Int32
	flags := serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/v1/nodes" {
			lists.Add(1)
		}
		handler(w, r)
	})
	out, _ := runMain(t, strings.Fields("trace pod vm"+flags))
	if lists.Load() != 1 || strings.Count(out, ": NodeDaemonNotReady (") != 1 || strings.Count(out, "see NodeDaemonNotReady above") != 2 {
		t.Errorf("want one list of Nodes, and one block for both networks; got %d lists:\n%s", lists.Load(), out)
	}
}

func TestUninstalledPortBlamesOVN(t *testing.T) {
	const notInstalled = `{"reason":"InterfaceBroken","message":"it was seen","causes":"not-installed"}`
	for name, test := range map[string]struct{ ofNode, ofController, first, remedy string }{
		"not bound":        {notInstalled, problemText("PortNotBound"), "PortNotBound", "check that ovn-controller"},
		"not yet reported": {notInstalled, "", "InterfaceBroken", "check that ovn-controller"},
		"rejected":         {notInstalled, problemText("MACAddressInUse"), "MACAddressInUse", "change or remove macAddress"},
		"a deleted link":   {problemText("InterfaceBroken"), problemText("PortNotBound"), "InterfaceBroken", "repair the interface"},
	} {
		flags := serveTenant(t, launcherText("vm", troubledEntry("lan", test.ofNode, test.ofController)))
		health, _ := runMain(t, strings.Fields("health"+flags))
		_, remedy, _ := strings.Cut(health, "what to do: ")
		if !strings.HasPrefix(health, "OUTAGE: "+test.first) || !strings.HasPrefix(remedy, test.remedy) {
			t.Errorf("%s: want first %s, and to %s:\n%s", name, test.first, test.remedy, health)
		}
		if status, _ := runMain(t, strings.Fields("status pod/vm"+flags)); !strings.Contains(status, "   "+test.first) {
			t.Errorf("%s: the problems don't begin with %s:\n%s", name, test.first, status)
		}
	}
}
