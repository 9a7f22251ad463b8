//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/google/renameio/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// panicWorld is a world whose daemons panic on request. The namespace other has the tenant who must not notice that.
type panicWorld struct {
	*world
	// file has the patterns of the moments at which to panic.
	file      string
	otherNAD  site.Network
	otherPods int
	// guestLeases counts how often the guest has got a lease.
	guestLeases int
	// addTimes has the durations of the other tenant's ADDs, by situation.
	addTimes map[string][]time.Duration
}

// newPanicWorld has start create the world, whose daemons need the environment env.
func newPanicWorld(t *testing.T, start func(env []string) *world) *panicWorld {
	t.Helper()
	w := &panicWorld{file: filepath.Join(t.TempDir(), "panics"), addTimes: map[string][]time.Duration{}}
	w.world = start([]string{"OVN_DHCP_IPAM_PANICS=" + w.file})
	w.otherNAD = w.putFurtherNAD("other", "lan", nil)
	t.Cleanup(func() {
		for situation, times := range w.addTimes {
			slices.Sort(times)
			t.Logf("the other tenant's ADDs %s: %v", situation, times)
		}
	})
	return w
}

// panicAt replaces the moments at which the daemons panic.
func (w *panicWorld) panicAt(patterns ...string) {
	w.t.Helper()
	w.must(renameio.WriteFile(w.file, []byte(strings.Join(patterns, "\n")), 0o644))
}

// assertOtherTenantServed checks that a new pod of the other tenant gets a lease, and can be reached from outside.
func (w *panicWorld) assertOtherTenantServed(situation string) {
	w.t.Helper()
	w.otherPods++
	name := fmt.Sprint("other", w.otherPods)
	call := w.prepareAdd(w.Pod("other", name, 0, "uid-"+name), w.otherNAD)
	began := time.Now()
	_, addr := resultAddresses(w.t, w.callCNI(0, call))
	w.addTimes[situation] = append(w.addTimes[situation], time.Since(began).Round(time.Millisecond))
	poll.Eventually(w.t, func() error {
		return runCommand(w.Lab.InPhys(w.t.Context(), "ping", "-c1", "-W1", addr.Addr().String()))
	})
}

// TestPanicsInController has the controller panic at one object of each kind, before and after a restart.
func TestPanicsInController(t *testing.T) {
	t.Parallel()
	useForm(t, installation.InPlace, needsOurNADs)
	w := newPanicWorld(t, func(env []string) *world { return newKubeWorld(t, site.Options{Env: env}).world })
	web := w.attachMember("default", "web", 0, map[string]string{"app": "web"})
	stations := map[string]*station{"web": web.station, "client": w.attachMember("other", "client", 0, nil).station}
	w.apply(policyYAML("p", "{podSelector: {matchLabels: {app: web}}, ingress: [{ports: [{port: 80}]}]}"))
	w.applyQoS("app: web", "{dscp: 11}")
	w.apply("{apiVersion: ovn-dhcp-ipam.io/v1alpha1, kind: NetworkGrant, metadata: {name: g}, spec: {namespaces: [default], " +
		"network: {networkAttachmentDefinition: default/lan}, ranges: [{addresses: 10.1.192.10-10.1.192.19, subnet: 10.1.192.0/24}]}}")
	w.apply("{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: blue}, spec: {namespaceSelector: {matchLabels: {team: blue}}, " +
		"network: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: blue, ipam: {mode: DHCP}}}}}")
	w.waitForTraffic("at first", stations, map[string]bool{"client>web tcp/80": true, "client>web udp/53": false})

	for controller, o := range []buggyObject{
		{"k8s.cni.cncf.io/v1beta1", "MultiNetworkPolicy", "default", "p"},
		{"v1", "Pod", "default", "web"},
		{"k8s.cni.cncf.io/v1", "NetworkAttachmentDefinition", "default", "lan"},
		{"k8s.ovn.org/v1alpha1", "NetworkQoS", "default", "q"},
		{"ovn-dhcp-ipam.io/v1alpha1", "NetworkGrant", "", "g"},
		{"k8s.ovn.org/v1", "ClusterUserDefinedNetwork", "", "blue"},
		{"v1", "Namespace", "", "default"},
		{"v1", "Node", "", w.Lab.Nodes[0].Name},
	} {
		traffic := map[string]bool{"client>web tcp/80": o.kind != "MultiNetworkPolicy", "client>web udp/53": false}
		moment := "before read " + o.kind + " " + filepath.Join(o.namespace, o.name)
		w.assertOtherTenantServed("without a panic")
		w.panicAt(moment)
		w.editObject(o, "present")
		w.waitForWarning(o.kind, o.name, podevent.InternalError, moment)
		w.assertOtherTenantServed("with a panic")
		w.waitForTraffic(moment, stations, traffic)

		w.must(w.StopController(controller, syscall.SIGTERM))
		w.must(w.StartController())
		w.waitForPanicOfController(controller+1, moment)
		w.assertOtherTenantServed("with a panic, after a restart")
		w.waitForTraffic(moment+", after a restart", stations, traffic)
		w.panicAt()
		w.editObject(o, "gone")
	}
}

// buggyObject names an object at which the controller is to panic.
type buggyObject struct{ apiVersion, kind, namespace, name string }

// editObject changes an object but not its effect, so that the controller reads it again.
func (w *panicWorld) editObject(o buggyObject, value string) {
	w.t.Helper()
	objects := w.controlPlane.Dynamic.Resource(kube.ResourceOf(schema.FromAPIVersionAndKind(o.apiVersion, o.kind))).Namespace(o.namespace)
	patch := fmt.Appendf(nil, `{"metadata":{"labels":{"bug":%q}}}`, value)
	if o.kind == "MultiNetworkPolicy" || o.kind == "NetworkQoS" { // their labels mean nothing to the controller
		patch = fmt.Appendf(nil, `{"spec":{"podSelector":{"matchExpressions":[{"key":%q,"operator":"DoesNotExist"}]}}}`, value)
	}
	_, err := objects.Patch(w.t.Context(), o.name, ktypes.MergePatchType, patch, metav1.PatchOptions{})
	w.must(err)
}

func (w *panicWorld) waitForPanicOfController(controller int, moment string) {
	w.t.Helper()
	poll.Eventually(w.t, poll.True("the controller to panic "+moment, func() bool {
		log, err := os.ReadFile(strings.TrimSuffix(w.ControllerSocket(controller), ".sock") + ".log")
		return err == nil && strings.Contains(string(log), moment)
	}))
}

// TestPanicsOnNode has the node daemon panic in each kind of work on one tenant's attachments, before and after a restart.
// When the panics end, that work must go on without another restart.
func TestPanicsOnNode(t *testing.T) {
	t.Parallel()
	w := newPanicWorld(t, func(env []string) *world {
		return newWorld(t, site.Options{Env: env, NodeArgs: metricsArgs, Lab: lab.Options{DNSMasqArgs: quickRenewalArgs}})
	})
	web, netns := w.newPod("web", 0)
	w.callCNI(0, w.Attach("ADD", web, w.lan, netns))
	v := w.newVM("vm", 0)
	for range 3 {
		w.assertOtherTenantServed("without a panic")
	}
	w.testPanicsInAdd()

	w.panicAt("after frame "+v.netns+":*", "before job "+v.netns+":*", "before lease "+netns+":*")
	guest := w.startGuest(v)
	w.guestLeases++
	w.waitForDHCPEvent(guest, v.addr, "bound", w.guestLeases)
	w.waitForPanicsOnNode("frame", "job", "lease")
	w.waitForPodEvent(web, podevent.InternalError, "lease")
	w.waitForPodEvent(v.pod, podevent.InternalError, "")
	for range 3 {
		w.assertOtherTenantServed("with panics")
	}
	if events := w.matchingEvents(w.podEvents(v.pod), podevent.InternalError, ""); len(events) != 1 {
		t.Errorf("the VM's pod has these Events, want one:%v", events)
	}
	w.panicAt()
	w.waitForGuestFollowed(v, guest, 1)

	w.panicAt("before * "+netns+":*", "before * "+v.netns+":*", "before update Pod default/*")
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(w.StartNode(t.Context(), 0))
	w.waitForPanicsOnNode("check", "guest", "lease", "survey", "update")
	for range 3 {
		w.assertOtherTenantServed("with panics, after a restart")
	}
	w.panicAt("before sample " + netns + ":*") // a check starts the sampler, so none has run yet
	w.waitForPanicsOnNode("sample")
	w.panicAt()
	w.waitForGuestFollowed(v, guest, 2)
	w.callCNI(0, w.Attach("DEL", web, w.lan, netns))
	w.waitForNoLease(web)
}

// testPanicsInAdd checks that an ADD which panics fails with an Event, and leaves nothing in the way of the next one.
func (w *panicWorld) testPanicsInAdd() {
	w.t.Helper()
	for name, pattern := range map[string]string{"early": "before call %s:*", "late": "after step %s:* do publish address"} {
		pod, netns := w.newPod(name, 0)
		add := w.Attach("ADD", pod, w.lan, netns)
		w.panicAt(fmt.Sprintf(pattern, netns))
		w.assertCallFails(0, add, types.ErrInternal, "a bug in ovn-dhcp-ipam")
		w.waitForPodEvent(pod, podevent.InternalError, "")
		w.panicAt()
		w.callCNI(0, add)
	}
}

// waitForPanicsOnNode waits until the node daemon has counted panics in these kinds of work.
func (w *panicWorld) waitForPanicsOnNode(works ...string) {
	w.t.Helper()
	for _, work := range works {
		w.waitForNonzeroMetrics(fmt.Sprintf("ovn_dhcp_ipam_panics_total{work=%q}", work))
	}
}

// waitForGuestFollowed has a guest take another address under its n-th DUID, and waits until the node has noticed that. The
// guest keeps asking, since the node misses what happens before the port's restart.
func (w *panicWorld) waitForGuestFollowed(v *vm, g *lab.Guest, n byte) {
	w.t.Helper()
	old := v.addr
	poll.Eventually(w.t, func() error {
		w.guestLeases++
		v.addr = w.restartDHCPClient(g, w.guestLeases, duidArgs(n)...)
		attempt, cancel := context.WithTimeout(w.t.Context(), 3*time.Second)
		defer cancel()
		return poll.Wait(attempt, poll.Missing(func() string { return w.vmAddressMismatch(v, podnet.StateBound, v.addr) }))
	})
	if v.addr == old {
		w.t.Fatalf("the guest has kept %s, so the node had nothing to notice", old)
	}
}
