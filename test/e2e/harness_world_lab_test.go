//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"maps"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// world is a site for one test: a lab with OVN and a DHCP server, the product's daemons, and one network.
type world struct {
	*site.Site
	t   *testing.T
	lan site.Network
	// controlPlane is the Kubernetes API that holds the objects. It is nil if they are in a directory.
	controlPlane *kube.ControlPlane
	// sourceFlag tells status and trace where the objects are.
	sourceFlag string
	// vms makes newPod create launcher pods, for virtual machines of the given names.
	vms bool
	// stopsDaemons says that the test stops daemons for so long that their liveness probes fail.
	stopsDaemons bool
	// probed and marks count the probes and markers so far.
	probed, marks uint16
	// hasLastingFault is shared with the copies that subtests have; see endsWithFault.
	hasLastingFault *atomic.Bool
}

// newWorld starts a site. Its network is the lab's overlay if there is one, and else the physical network. The run
// may choose another form of installation than o has; see applyForm.
func newWorld(t *testing.T, o site.Options) *world {
	t.Helper()
	bin, err := binaries()
	if err != nil {
		t.Fatal(err)
	}
	o.Bin, o.RBAC = bin, "../../deploy/base/rbac.yaml"
	applyForm(t, &o)
	s := site.New(t, o)
	w := &world{Site: s, t: t, controlPlane: s.ControlPlane(), hasLastingFault: &atomic.Bool{}}
	w.sourceFlag = w.findSourceFlag()
	if w.controlPlane != nil && dropsEvents() {
		w.dropEvents()
	}
	if s.Lab.Overlay != nil {
		w.joinOverlay()
	} else {
		w.joinLAN()
	}
	t.Cleanup(w.waitForTrueStatus)
	return w
}

// joinLAN makes the lab's physical network the world's network.
func (w *world) joinLAN() {
	w.t.Helper()
	w.lan = w.LAN()
	w.must(w.PutNetwork(w.lan))
	w.waitForSwitch("lan_ovn_localnet_switch")
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// waitTimeout is how long a test waits for a condition. The machine may be busy with other work.
const waitTimeout = poll.Timeout

// eventually waits for a condition. missing describes what is still missing, or returns "" if the condition holds. The
// pause between two checks grows to a quarter of a second, so the condition has to last longer than that.
func (w *world) eventually(missing func() string) {
	w.t.Helper()
	poll.Eventually(w.t, poll.Missing(missing))
}

// lanWith returns the network with some of its configuration changed.
func (w *world) lanWith(changes map[string]any) site.Network {
	n := w.lan
	n.Config = maps.Clone(n.Config)
	maps.Copy(n.Config, changes)
	return n
}

// binary returns the path of one of the product's commands.
func (w *world) binary(name string) string {
	w.t.Helper()
	bin, err := binaries()
	w.must(err)
	return filepath.Join(bin, name)
}

// plainProduct returns the path of ovn-dhcp-ipam without the race detector, for commands that a test repeats often.
func (w *world) plainProduct() string {
	w.t.Helper()
	bin, err := plainBinaries()
	w.must(err)
	return filepath.Join(bin, "ovn-dhcp-ipam")
}

// setIPAM replaces the ipam object of the world's network for the next ADDs.
func (w *world) setIPAM(ipam podnet.IPAM) {
	w.t.Helper()
	ipam.Type = podnet.IPAMTypeDHCP
	w.lan = w.lanWith(map[string]any{"ipam": ipam})
	w.must(w.PutNetwork(w.lan))
}

// putFurtherNAD creates a NAD like the world's, with changes to its configuration.
func (w *world) putFurtherNAD(namespace, name string, changes map[string]any) site.Network {
	w.t.Helper()
	network := w.lanWith(changes)
	network.Namespace = namespace
	network.Name = name
	w.must(w.PutNetwork(network))
	return network
}

// runSubtest runs a subtest with a world of its own t.
func (w *world) runSubtest(name string, test func(*world)) {
	w.t.Run(name, func(t *testing.T) {
		own := *w
		own.t = t
		test(&own)
	})
}

func (w *world) preparePods(n int) []site.Call {
	w.t.Helper()
	var calls []site.Call
	for i := range n {
		pod, netns := w.newPod(fmt.Sprint("web", i), 0)
		calls = append(calls, w.Attach("ADD", pod, w.lan, netns))
	}
	return calls
}
