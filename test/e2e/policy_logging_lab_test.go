// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// aclLines returns the lines that ACLs have logged on the first node, and that have all of the texts.
func (w *world) aclLines(texts ...string) []string {
	w.t.Helper()
	log, err := os.ReadFile(filepath.Join(w.Lab.Nodes[0].Dir, "ovn-controller.log"))
	w.must(err)
	return slices.DeleteFunc(slices.Collect(strings.Lines(string(log))), func(line string) bool {
		lacks := func(text string) bool { return !strings.Contains(line, text) }
		return lacks("|acl_log(") || slices.ContainsFunc(texts, lacks)
	})
}

// waitForACLLine sends packets until there is a line with all of the texts.
func (w *world) waitForACLLine(from, to *station, service string, allowed bool, texts ...string) {
	w.t.Helper()
	w.eventually(func() string {
		if why := w.probe(from, to, service, allowed); why != "" {
			return why
		}
		if len(w.aclLines(texts...)) == 0 {
			return fmt.Sprintf("no line has %q", texts)
		}
		return ""
	})
}

// annotateShop sets the annotation of the namespace shop to a JSON value. null removes it.
func (w kubeWorld) annotateShop(value string) {
	w.t.Helper()
	patch := `{"metadata": {"annotations": {"k8s.ovn.org/acl-logging": ` + value + `}}}`
	_, err := w.api.Client.CoreV1().Namespaces().Patch(w.t.Context(), "shop", types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	w.must(err)
}

// TestPolicyLogging applies the example of docs/guides/policies.md, and reads ovn-controller's log.
func TestPolicyLogging(t *testing.T) {
	t.Parallel()
	const rate = 5
	w := newKubeWorld(t, site.Options{ControllerArgs: []string{"--acl-logging-rate-limit", fmt.Sprint(rate)}})
	example, err := os.ReadFile("../../deploy/examples/policy-logging.yaml")
	w.must(err)
	inShop := strings.NewReplacer(manual.Namespace, "shop", "policy-for: lan", "policy-for: default/lan")
	namespace, dbPolicy, _ := strings.Cut(inShop.Replace(string(example)), "\n---\n")
	w.apply(namespace)
	w.apply(dbPolicy)
	web := w.attachMember("shop", "web", 0, map[string]string{"app": "web"}).station
	db := w.attachMember("shop", "db", 0, map[string]string{"app": "db"}).station

	const denied, allowed = `name="NP:shop:Ingress", verdict=drop, severity=alert`, `name="NP:shop:db:Ingress:0", verdict=allow, severity=notice`
	addresses := fmt.Sprintf("nw_src=%s,nw_dst=%s,", web.addr, db.addr)
	w.waitForACLLine(web, db, "tcp/22", false, denied, addresses, "tp_dst=22,")
	w.waitForACLLine(web, db, "tcp/5432", true, allowed, addresses, "tp_dst=5432,")
	logLine := manual.Output{
		Page:    "docs/guides/policies.md",
		Command: "grep -m1 'verdict=drop.*tp_dst=22,' /var/log/ovn/ovn-controller.log",
		Varies:  []string{`\|\d+\|`, `pinctrl\d+`, `tp_src=\d+`},
	}
	manual.Shows(t, logLine, func() string {
		return strings.Replace(w.aclLines(denied, "tp_dst=22,")[0], "shop", manual.Namespace, 1)
	})

	// A flood gets the meter's first burst, and then its rate. The markers keep it from overflowing a queue.
	const bursts, burst = 20, 50
	began := time.Now()
	for range bursts {
		for range burst {
			w.send(web, db.mac, web.packet(db, flow{unix.IPPROTO_UDP, 4000, 7777}))
		}
		w.exchangeMarker(web, db, func([]byte) {})
	}
	w.waitForACLLine(web, db, "udp/7778", false, denied, "tp_dst=7778") // lines keep their order
	lines, limit := len(w.aclLines("tp_dst=7777")), int(rate*(2+time.Since(began).Seconds()))
	t.Logf("%d packets gave %d lines, of at most %d", bursts*burst, lines, limit)
	if lines > limit {
		t.Errorf("%d lines are more than the meter allows, %d", lines, limit)
	}

	w.annotateShop("null")
	w.eventually(func() string {
		return w.nbctl("--bare", "--columns=name", "list", "Meter") + w.nbctl("--bare", "--columns=name", "find", "ACL", "log=true")
	})
	w.nbctl("--wait=hv", "sync")
	if out, err := w.Lab.Nodes[0].Command(t.Context(), "ovs-appctl", "revalidator/purge").CombinedOutput(); err != nil {
		t.Fatalf("empty the datapath's cache: %v: %s", err, out)
	}
	firstSource := 20000 + w.probed*probePackets
	w.waitForTraffic("without the annotation", map[string]*station{"web": web, "db": db}, map[string]bool{"web>db tcp/22": false, "web>db tcp/5432": true})
	lastSource := 20000 + w.probed*probePackets - 1

	// A wrong severity turns off only its own lines. The other's line also shows that no earlier one is under way.
	w.annotateShop(`"{\"deny\": \"warning\", \"allow\": \"loud\"}"`)
	w.waitForACLLine(web, db, "tcp/23", false, "verdict=drop, severity=warning", "tp_dst=23,")
	for source := firstSource; source <= lastSource; source++ {
		if lines := w.aclLines(fmt.Sprintf("tp_src=%d,", source)); len(lines) > 0 {
			t.Errorf("lines without the annotation: %q", lines)
		}
	}
	if lines := slices.Concat(w.aclLines(": arp,"), w.aclLines("tp_dst=68")); len(lines) > 0 {
		t.Errorf("lines for ARP or DHCP: %q", lines)
	}
	w.eventually(func() string {
		events, err := w.api.Client.CoreV1().Events("shop").List(t.Context(), metav1.ListOptions{FieldSelector: "involvedObject.kind=Namespace,reason=InvalidACLLogging"})
		w.must(err)
		if len(events.Items) == 0 || !strings.Contains(events.Items[0].Message, `allow: "loud"`) {
			return fmt.Sprintf("Events in the namespace: %v", events.Items)
		}
		return ""
	})
	w.assertRecomputeChangesNothing()
}
