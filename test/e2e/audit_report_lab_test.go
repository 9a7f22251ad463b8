// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/auditrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

const auditGuide = "docs/guides/audit-mode.md"

// longGaps matches the part of the report that only a busy machine adds.
var longGaps = regexp.MustCompile(`(?s)Frames may have gone unnoticed:.*?\n\n`)

// TestAuditReport takes guests of mixed kinds from audit mode to Enforce, with only the grants that the audit command prints.
func TestAuditReport(t *testing.T) {
	t.Parallel()
	testAuditReport(t, 8)
}

func TestAuditReportOf40Guests(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	testAuditReport(t, 40)
}

// auditedFleet has the workloads of a scenario. The maps have their names in the report as keys.
type auditedFleet struct {
	kubeWorld
	// addrs are the addresses at which each must be reachable, and expected is its need, or else its state.
	addrs    map[string][]netip.Addr
	expected map[string]string
	// db uses nightlyHost only at times. rogue has claimed the addresses of others.
	db, rogue *importedVM
}

const nightlyHost = 21

func testAuditReport(t *testing.T, guests int) {
	w := newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 2, LeaseTime: time.Hour, DNSMasqArgs: []string{"--no-ping"}}})
	manifests := w.yamlBlocksOf(auditGuide)
	w.applyGrant(manifests[0])
	w.setPortSecurity("lan", "tenant", "Audit")
	f := &auditedFleet{kubeWorld: w, addrs: map[string][]netip.Addr{}, expected: map[string]string{}}
	f.startSpecialWorkloads()
	f.startOrdinaryGuests(guests - 4)
	f.db.addAddress(w.hostPrefix(nightlyHost))
	w.waitForReachable(w.hostPrefix(nightlyHost).Addr().String())
	f.db.removeAddress(w.hostPrefix(nightlyHost))
	f.interruptWatching()
	shown := manual.Output{
		Page:    auditGuide,
		Command: "kubectl ovn-dhcp audit",
		Await: []string{
			"Enforce: 1 of 5", "Proposed NetworkGrants: 2", `ovn-dhcp-ipam/virtual-ips: '{"default/lan":["10.1.192.23"]}'`, "These must stay in audit mode, unless you change them: vm/nested",
			"10.1.192.1 belongs to the gateway", "answers for 10.1.192.24", "is in use by pod default/virt-launcher-web",
		},
		Only: []string{"^WORKLOAD +NETWORK +STATE", " (not-)?ready ", "^Ready for"},
	}
	manual.Shows(t, shown, func() string {
		return longGaps.ReplaceAllString(w.runAudit(), "")
	})
	f.assertPortsAreCheckedOnce()

	var all []netip.Addr
	for _, addrs := range f.addrs {
		for _, addr := range addrs {
			w.waitForReachable(addr.String())
		}
		all = append(all, addrs...)
	}
	pings, stop := w.startPingRounds(all)
	f.applyProposedGrants()
	f.closeRemainingFindings()
	report := f.waitForExpected()
	pings.assertNoLoss("with the grants")
	stop()

	working := slices.Clone(f.addrs["vm/nested"])
	for _, workload := range report.Workloads {
		if workload.State == assess.AuditReady {
			working = append(working, f.addrs[workload.Name]...)
		}
	}
	pings, _ = w.startPingRounds(working)
	w.applyGrant(manifests[1])
	w.deleteObject("NetworkGrant", "", "lan-tenant")
	f.expected = map[string]string{"vm/nested": "audit-mode"}
	f.waitForExpected()
	notReady := f.addrs["pod/proxy"][0].String()
	poll.Eventually(t, poll.True("Enforce to drop what was not ready", func() bool {
		return w.Lab.InPhys(t.Context(), "busybox", "ping", "-c", "1", "-W", "1", notReady).Run() != nil
	}))
	pings.assertNoLoss(fmt.Sprintf("with Enforce, for %d addresses of %d guests", len(working), guests))
}

// startGuest starts a guest with static addresses, or with DHCP if there are none.
func (f *auditedFleet) startGuest(namespace, name string, node int, hosts ...byte) *importedVM {
	machine := f.importedMachine(namespace, name)
	name = "vm/" + name
	if len(hosts) == 0 {
		v := &importedVM{home: f.world}
		v.attach(f.world, machine, f.putLauncher(machine, node), node)
		v.addr = v.result[0]
		v.guest = f.bootGuestOnline(v.vm)
		f.addrs[name] = []netip.Addr{v.addr.Addr()}
		f.expected[name] = "ready"
		return v
	}
	v := f.startImported(machine, node)
	f.expected[name] = "grant"
	for _, host := range hosts {
		addr := f.hostPrefix(host)
		v.addAddress(addr)
		f.waitForReachable(addr.Addr().String())
		f.addrs[name] = append(f.addrs[name], addr.Addr())
	}
	return v
}

// startSpecialWorkloads starts the four guests and the pod that the guide shows.
func (f *auditedFleet) startSpecialWorkloads() {
	web := f.startGuest("default", "web", 0)
	f.db = f.startGuest("default", "db", 0, 20)

	f.startNestedHost(f.startGuest("default", "nested", 0).guest, stationMAC(1), f.hostPrefix(22))
	f.waitForReachable(f.hostPrefix(22).Addr().String())
	f.addrs["vm/nested"] = append(f.addrs["vm/nested"], f.hostPrefix(22).Addr())
	f.expected["vm/nested"] = "audit-mode"

	f.attachMember("default", "proxy", 1, nil)
	f.runIP(f.Lab.NetnsPath("sandbox-default-proxy"), "address add %s dev net1", f.hostPrefix(23))
	f.waitForReachable(f.hostPrefix(23).Addr().String())
	f.addrs["pod/proxy"] = []netip.Addr{f.hostPrefix(23).Addr()}
	f.expected["pod/proxy"] = "annotation"

	outsider := f.newLinuxHost()
	f.plugIntoBridge(f.Lab.PhysNetns(), f.Lab.Phys.Bridge, outsider, "eth0", stationMAC(2))
	outsider.addAddress("eth0", f.hostPrefix(24))
	f.rogue = f.startGuest("default", "rogue", 1)
	f.waitForAuditedPorts(f.rogue.pod, 1)
	wire := f.openStationIn(f.Lab.NetnsPath(f.rogue.guest.Netns), "eth0", f.rogue.mac, f.rogue.addr.Addr())
	nobody := stationMAC(3) // No host learns from these frames, so the owners keep their traffic.
	for _, others := range []netip.Addr{f.Lab.Phys.Gateway, f.hostPrefix(24).Addr(), web.addr.Addr()} {
		f.send(wire, nobody, arpFrame(nobody, f.rogue.mac, f.rogue.mac, others, f.hostPrefix(25).Addr()))
	}
	f.send(wire, broadcast, offerFrame(broadcast, f.rogue.mac, f.rogue.addr.Addr(), "rogue"))
	f.expected["vm/rogue"] = "review"
}

// startOrdinaryGuests starts guests with one static address, with two, and with DHCP.
func (f *auditedFleet) startOrdinaryGuests(count int) {
	next := byte(30)
	for i := range count {
		hosts := [][]byte{{next}, {next, next + 1}, nil}[i%3]
		f.startGuest("tenant", fmt.Sprint("guest", i), i%2, hosts...)
		next += byte(len(hosts))
	}
}

// interruptWatching migrates db, and kills the daemon of its new node. The report must keep the past, and show both gaps.
func (f *auditedFleet) interruptWatching() {
	var before auditrules.AuditedWorkload
	f.waitForExpected()
	db := func() auditrules.AuditedWorkload { return f.readAudit("vm/db").Workloads[0] }
	poll.Eventually(f.t, poll.True("findings for both addresses of db", func() bool {
		before = db()
		return len(before.WouldDrop) == 2
	}))
	waitForGaps := func(count int) {
		poll.Eventually(f.t, poll.True(fmt.Sprint("gap ", count), func() bool {
			watched := db().Watched
			return watched != nil && len(watched.Gaps) == count && !watched.Gaps[count-1].To.IsZero()
		}))
	}
	f.db.migrateTo(worldNode{f.world, 1})
	waitForGaps(1)
	f.must(f.StopNode(1, syscall.SIGKILL))
	down := time.Now().Truncate(time.Second)
	f.must(f.StartNode(f.t.Context(), 1))
	waitForGaps(2)
	f.waitForExpected()

	after := db()
	migration, crash := after.Watched.Gaps[0], after.Watched.Gaps[1]
	if !after.Watched.Since.Equal(before.Watched.Since) || migration.Cause != audit.Migration || crash.Cause != audit.DaemonDown || crash.From.After(down) || crash.To.Before(down) {
		f.t.Errorf("the watch was %+v, and is %+v after a crash at %v", before.Watched, after.Watched, down)
	}
	if !slices.EqualFunc(before.WouldDrop, after.WouldDrop, func(a, b auditrules.AuditedFrames) bool { return a.What == b.What && a.First.Equal(b.First) }) {
		f.t.Errorf("the findings were %+v, and are %+v", before.WouldDrop, after.WouldDrop)
	}
}

func (f *auditedFleet) applyProposedGrants() {
	grants := f.runAudit("-A", "-o", "yaml")
	// The pod has a range, db one for two addresses, and the other namespace one grant for each number of addresses.
	if strings.Count(grants, "kind: NetworkGrant") != 4 || strings.Contains(grants, "rogue") || strings.Contains(grants, "privileges") {
		f.t.Fatalf("the grants are:\n%s", grants)
	}
	f.applyGrant(grants)
	f.applyGrant(grants)
	for name, need := range f.expected {
		if need == "grant" {
			f.expected[name] = "ready"
		}
	}
	f.expected["vm/db"] = "traffic"
	if again := f.waitForExpected().Grants; len(again) > 0 {
		f.t.Errorf("a second run proposes %+v", again)
	}
}

// closeRemainingFindings runs db's nightly job, and restarts the audit of the guest that has stopped claiming addresses.
func (f *auditedFleet) closeRemainingFindings() {
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, audit.RestartAnnotation, time.Now().Format(time.RFC3339))
	_, err := f.api.Client.CoreV1().Pods("default").Patch(f.t.Context(), f.rogue.pod.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	f.must(err)
	f.expected["vm/rogue"] = "ready"
	f.db.useAddress(f.hostPrefix(nightlyHost))
	f.addrs["vm/db"] = append(f.addrs["vm/db"], f.hostPrefix(nightlyHost).Addr())
	f.expected["vm/db"] = "ready"
}

func (f *auditedFleet) waitForExpected() (report auditrules.AuditReport) {
	f.t.Helper()
	poll.Within(f.t, waitTimeout+time.Minute, func() error {
		report = f.readAudit("-A")
		got := map[string]string{}
		var unexpected []auditrules.AuditedWorkload
		for _, w := range report.Workloads {
			got[w.Name] = w.State
			if w.Needs != "" {
				got[w.Name] = string(w.Needs)
			}
			if got[w.Name] != f.expected[w.Name] {
				unexpected = append(unexpected, w)
			}
		}
		if diff := cmp.Diff(f.expected, got); diff != "" {
			return fmt.Errorf("the report (-want +got):\n%s%+v", diff, unexpected)
		}
		return nil
	})
	return report
}

// assertPortsAreCheckedOnce puts a proxy that counts in front of each node daemon.
func (f *auditedFleet) assertPortsAreCheckedOnce() {
	var questions atomic.Int32
	var checked sync.Map
	notePorts := func(r *http.Response) error {
		var body bytes.Buffer
		var answer evidence.Node
		defer r.Body.Close()
		_, err := body.ReadFrom(r.Body)
		err = errors.Join(err, json.Unmarshal(body.Bytes(), &answer))
		r.Body = io.NopCloser(&body)
		for _, port := range answer.Audit {
			if _, isRepeated := checked.LoadOrStore(port.Pod, true); isRepeated {
				f.t.Errorf("pod %s was checked twice", port.Pod)
			}
		}
		return err
	}
	sockets := f.auditSockets(func(node int) string {
		listener, err := net.Listen("unix", f.t.TempDir()+"/s")
		f.must(err)
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "daemon"})
		proxy.Transport = &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
			questions.Add(1)
			return net.Dial("unix", f.CNISocket(node))
		}}
		proxy.ModifyResponse = notePorts
		go http.Serve(listener, proxy)
		f.t.Cleanup(func() { _ = listener.Close() })
		return listener.Addr().String()
	})
	f.runAudit(append(sockets, "vm/web")...)
	if questions.Load() > 0 {
		f.t.Error("a node was asked about a VM without findings")
	}
	began := time.Now()
	f.runAudit(append(sockets, "-A")...)
	f.t.Logf("audit -A took %.1f s", time.Since(began).Seconds())
	if questions.Load() == 0 {
		f.t.Error("no node was asked")
	}
}

func (w kubeWorld) auditCommand(args ...string) *exec.Cmd {
	w.t.Helper()
	admin, err := w.api.Kubeconfig("admin", "system:masters")
	w.must(err)
	args = slices.Concat([]string{"audit", "--kubeconfig", admin}, w.auditSockets(w.CNISocket), args)
	return w.Lab.Nodes[0].Command(w.t.Context(), w.plainProduct(), args...)
}

// runAudit returns the standard output of the audit command. It repeats the command while a daemon is starting or busy.
func (w kubeWorld) runAudit(args ...string) string {
	w.t.Helper()
	var out []byte
	poll.Eventually(w.t, func() (err error) {
		var stderr strings.Builder
		cmd := w.auditCommand(args...)
		cmd.Stderr = &stderr
		if out, err = cmd.Output(); err != nil {
			return fmt.Errorf("%v: %w: %s", args, err, &stderr)
		}
		return nil
	})
	return string(out)
}

func (w kubeWorld) readAudit(args ...string) (report auditrules.AuditReport) {
	w.t.Helper()
	w.must(json.Unmarshal([]byte(w.runAudit(append(args, "-o", "json")...)), &report))
	return report
}
