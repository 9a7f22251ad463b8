// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	types100 "github.com/containernetworking/cni/pkg/types/100"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// lifecycleEvents are what happens around a running guest. None may cost it an address.
var lifecycleEvents = map[string]func(*lifecycleWorld){
	"migration":            func(*lifecycleWorld) {}, // the guests migrate in each case
	"controller restart":   func(w *lifecycleWorld) { w.withoutController(func() {}) },
	"node restart":         func(w *lifecycleWorld) { w.withoutNodeDaemons(func(int) {}) },
	"lost state directory": func(w *lifecycleWorld) { w.withoutNodeDaemons(w.removeStateDir) },
	"lost database":        func(w *lifecycleWorld) { w.withoutController(w.emptyNorthbound) },
	"narrowed ranges":      changeRanges(narrowRanges(lifecycleRanges)),
	"closed ranges":        changeRanges(closeRanges(lifecycleRanges)),
	"removed ranges":       changeRanges("[]"),
	"changed grants":       (*lifecycleWorld).changeGrants,
}

// narrowRanges removes the guests' addresses from lifecycleRanges.
func narrowRanges(ranges string) string {
	return strings.NewReplacer("10-", "40-", "50-", "58-", "70-", "78-").Replace(ranges)
}

// closeRanges ends the adoption in lifecycleRanges.
func closeRanges(ranges string) string { return strings.ReplaceAll(ranges, ", adopt: true", "") }

// TestLifecycle takes a guest of each of the addressSources through each of the lifecycleEvents: where it has started,
// after a migration, and in the middle of another. The guests stay quiet, and a host outside must reach all their
// addresses after each step.
func TestLifecycle(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	for name, event := range lifecycleEvents {
		// These four cases also restart each daemon, migrate the guests, and change their ranges.
		isInCI := slices.Contains([]string{"node restart", "lost state directory", "lost database", "changed grants"}, name)
		if !isInCI && !testenv.AllCases(t) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newLifecycleWorld(t)
			w.checkGuests("at first")
			event(w)
			w.checkGuests("after the event")
			w.migrateGuests(func() {})
			w.checkGuests("after the event and a migration")
			event(w)
			w.checkGuests("after a migration and the event")
			w.migrateGuests(func() { event(w) })
			w.checkGuests("after the event during a migration")
		})
	}
}

// lifecycleWorld has two nodes, and a guest for each of the addressSources.
type lifecycleWorld struct {
	*world
	guests []*quietGuest
	// node runs the guests.
	node int
	// controller is the number of the running controller.
	controller int
	// checks counts the calls of checkGuests.
	checks int
	// grantEvents counts the calls of changeGrants. grantWitnesses and witnessRanges are for waitForGrantChanges.
	grantEvents    int
	grantWitnesses []*importedVM
	witnessRanges  []v1alpha1.AddressRange
}

func newLifecycleWorld(t *testing.T) *lifecycleWorld {
	w := newLifecycleSite(t)
	w.startGuests()
	return w
}

// newLifecycleSite returns a lifecycleWorld whose guests have not started.
func newLifecycleSite(t *testing.T) *lifecycleWorld {
	w := &lifecycleWorld{world: newWorld(t, site.Options{
		Lab:            lab.Options{Nodes: 2, DNSMasqArgs: dualStack},
		ControllerArgs: []string{"--static-ranges", lifecycleRanges},
	})}
	w.changePhysAddr("add", outsideHost6)
	return w
}

func (w *lifecycleWorld) startGuests() {
	networks := map[string]site.Network{}
	for _, namespace := range slices.Sorted(maps.Keys(lifecycleNetworks)) {
		networks[namespace] = w.putFurtherNAD(namespace, "lan", lifecycleNetworks[namespace])
	}
	w.lan = networks["default"]
	for _, source := range addressSources {
		w.guests = append(w.guests, w.startQuietGuest(source, networks[source.namespace]))
	}
	for i, source := range addressSources {
		source.setUp(w.guests[i])
	}
	for _, g := range w.guests {
		g.fallQuiet()
	}
}

// migrateGuests migrates all guests to the other node. It calls meanwhile when the targets are attached, and the guests
// haven't moved yet.
func (w *lifecycleWorld) migrateGuests(meanwhile func()) {
	w.t.Helper()
	sources := w.attachTargets()
	meanwhile()
	w.moveGuests()
	w.completeMigrations(sources)
}

// attachTargets attaches a target on the other node for each guest, and returns the sources.
func (w *lifecycleWorld) attachTargets() (sources []*vm) {
	w.t.Helper()
	from, to := worldNode{w.world, w.node}, worldNode{w.world, 1 - w.node}
	for _, g := range w.guests {
		sources = append(sources, g.vm)
		pod := g.machine.Target(from.name(), to.name())
		w.must(w.PutPod(pod))
		g.attach(g.home, g.machine, pod, to.node)
	}
	return sources
}

func (w *lifecycleWorld) moveGuests() {
	w.t.Helper()
	var announcements []<-chan struct{}
	for _, g := range w.guests {
		m, err := g.guest.PrepareMigration(w.t.Context(), w.Lab, g.netns, g.call.IfName)
		w.must(err)
		announced, err := m.Move()
		w.must(err)
		announcements = append(announcements, announced)
	}
	for _, announced := range announcements {
		<-announced
	}
}

func (w *lifecycleWorld) completeMigrations(sources []*vm) {
	w.t.Helper()
	from, to := worldNode{w.world, w.node}, worldNode{w.world, 1 - w.node}
	for i, g := range w.guests {
		to.markMigrationCompleted(g.vm)
		from.deleteLauncher(sources[i], corev1.PodSucceeded)
	}
	w.node = to.node
}

// withoutController kills the controller, calls do, and starts a new controller.
func (w *lifecycleWorld) withoutController(do func()) {
	w.t.Helper()
	w.must(w.StopController(w.controller, syscall.SIGKILL))
	do()
	w.must(w.StartController())
	w.controller++
}

// withoutNodeDaemons kills the daemon of each node, calls do, and starts a new daemon.
func (w *lifecycleWorld) withoutNodeDaemons(do func(node int)) {
	w.t.Helper()
	for node := range w.Lab.Nodes {
		w.must(w.StopNode(node, syscall.SIGKILL))
		do(node)
		w.must(w.StartNode(w.t.Context(), node))
	}
}

func (w *lifecycleWorld) removeStateDir(node int) { w.must(os.RemoveAll(w.StateDir(node))) }

func changeRanges(ranges string) func(*lifecycleWorld) {
	return func(w *lifecycleWorld) {
		w.withoutController(func() { w.must(w.SetControllerFlag("--static-ranges", ranges)) })
	}
}

// emptyNorthbound replaces the northbound database of each zone by an empty one.
func (w *lifecycleWorld) emptyNorthbound() {
	w.t.Helper()
	for _, zone := range w.Lab.Zones {
		w.must(zone.StopNB(0))
		file := strings.TrimSuffix(strings.TrimPrefix(zone.NB, "unix:"), ".sock") + ".db"
		data, err := os.ReadFile(file)
		w.must(err)
		schema := bytes.SplitAfterN(data, []byte("\n"), 3)[:2] // the first record has a header and one line
		w.must(os.WriteFile(file, bytes.Join(schema, nil), 0o644))
		w.must(zone.StartNB(w.t.Context(), 0))
	}
	w.eventually(func() string { // ovn-northd has seen the loss when it has removed the bindings
		for _, zone := range w.Lab.Zones {
			if out, err := zone.Sbctl(w.t.Context(), "--bare", "--columns=logical_port", "list", "Port_Binding"); err != nil || strings.TrimSpace(out) != "" {
				return fmt.Sprintf("the bindings are %q (%v)", out, err)
			}
		}
		return ""
	})
}

// waitForDaemons waits until an ADD succeeds, which shows that the node daemon has started and that the controller has made its
// first pass. On a busy machine, that pass can take longer than one ADD waits.
func (w *lifecycleWorld) waitForDaemons() {
	w.t.Helper()
	w.checks++
	name := fmt.Sprint("witness", w.checks)
	pod := w.Pod("default", name, w.node, "uid-"+name)
	w.must(w.PutPod(pod))
	netns := w.addNetns(name)
	var result *types100.Result
	poll.Eventually(w.t, func() (err error) {
		result, err = w.CNI(w.t.Context(), w.node, w.Attach("ADD", pod, w.lan, netns))
		return err
	})
	w.waitForMember(pod, netns, result)
}

// checkGuests waits until the daemons have settled, and pings each address of each guest.
func (w *lifecycleWorld) checkGuests(when string) {
	w.t.Helper()
	w.waitForDaemons()
	// What the daemons know is checked before the pings, since they could learn from the replies.
	w.eventually(func() string {
		var missing []string
		records, copies := w.storedRecords(), w.vsctl(w.node, "--columns=external_ids", "list", "Interface")
		for _, g := range w.guests {
			missing = append(missing, g.unknownAddresses(records, copies)...)
		}
		if len(missing) > 0 {
			return when + ":\n" + strings.Join(missing, "\n")
		}
		return ""
	})
	w.waitForFlows(w.node)
	w.pingGuests(when)
	w.must(runCommand(w.Lab.InPhys(w.t.Context(), "ip", "neigh", "flush", "all")))
	w.pingGuests(when + ", with an empty neighbor cache")
	if w.t.Failed() {
		w.t.FailNow()
	}
}

// storedRecords returns the text of all records in the state directory of the guests' node.
func (w *lifecycleWorld) storedRecords() string {
	w.t.Helper()
	files, err := filepath.Glob(filepath.Join(w.StateDir(w.node), "*", "*.json"))
	w.must(err)
	var text []byte
	for _, file := range files {
		data, _ := os.ReadFile(file) // the daemon may just have removed it
		data = bytes.TrimSpace(data)
		text = append(text, data[bytes.LastIndexByte(data, '\n')+1:]...) // the last line is the present version
	}
	return string(text)
}

// unknownAddresses describes the guest's addresses that are missing from its port's security, from its node's records, or
// from their copies in Open vSwitch.
func (g *quietGuest) unknownAddresses(records, copies string) (missing []string) {
	g.w.t.Helper()
	security := g.w.nbctlOn(g.node, "--if-exists", "get", "Logical_Switch_Port", g.port(), "port_security")
	for place, text := range map[string]string{"port security " + security: security, "the state directory": records, "Open vSwitch": copies} {
		words := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(` ",/\`, r) })
		for _, addr := range g.addrs {
			if !slices.Contains(words, addr.String()) {
				missing = append(missing, fmt.Sprintf("guest %s: %s lacks %s", g.name, place, addr))
			}
		}
	}
	return missing
}

// pingGuests pings all addresses at once from the physical network.
func (w *lifecycleWorld) pingGuests(when string) {
	ctx, cancel := context.WithTimeout(w.t.Context(), markerTimeout)
	defer cancel()
	var pings sync.WaitGroup
	for _, g := range w.guests {
		for _, addr := range g.addrs {
			if addr.IsLinkLocalUnicast() {
				addr = addr.WithZone(w.Lab.Phys.Bridge)
			}
			pings.Go(func() {
				// With -w, ping sends a request each second and accepts the reply to any of them.
				err := poll.Wait(ctx, func() error {
					_, err := w.runPing(physicalNetwork, "-w5", []string{addr.String()})
					return err
				})
				if err != nil {
					w.t.Errorf("%s: guest %s doesn't answer at %s: %v", when, g.name, addr, err)
				}
			})
		}
	}
	pings.Wait()
	for _, g := range w.guests {
		if g.tagged.IsValid() {
			w.waitForPing(g.vlan.netns, g.tagged.String())
		}
	}
}
