// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestReversals undoes changes while ovn-northd is paused, so that it handles a change and its reversal in one run.
//
// OVN 25.09.0 to 25.09.3, 26.03.0 and 26.03.1 lose a port group that is deleted and created in one run. The last two also abort
// if one switch is deleted and another is created.
func TestReversals(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{FixedConntrack: true}})
	t.Logf("OVN has the version %s", w.ovnVersion())
	pod := w.Pod("default", "web", 0, "uid-web")
	pod.Labels = map[string]string{"app": "web"}
	pod.Spec.Containers[0].Ports = []corev1.ContainerPort{{Name: "http", ContainerPort: 80}}
	web := w.attachAsMember(pod)
	client := w.attachMember("other", "client", 0, nil)
	stations := map[string]*station{"web": web.station, "client": client.station}
	want := map[string]bool{"client>web tcp/80": true, "client>web tcp/81": false}
	const allowHTTP = "tcp.dst==80"

	createPolicy := func(w *world) {
		w.apply(policyYAML("p", "{podSelector: {matchLabels: {app: web}}, ingress: [{ports: [{port: http}]}]}"))
		w.waitForRow("ACL", "match", allowHTTP, true)
	}
	deletePolicy := func(w *world) {
		w.deleteObject("MultiNetworkPolicy", "default", "p")
		w.waitForRow("ACL", "match", allowHTTP, false)
	}
	createNetwork := func(w *world, name string) {
		w.putFurtherNAD("default", name, map[string]any{"name": name, "netAttachDefName": "default/" + name, "vlanID": 7})
		w.waitForRow("Logical_Switch_Port", "name", name+"_ovn_localnet_port", true)
	}
	deleteNetwork := func(w *world, name string) {
		w.must(w.Delete("nad", "default", name))
		w.waitForRow("Logical_Switch_Port", "name", name+"_ovn_localnet_port", false)
	}
	createPolicy(w)
	createNetwork(w, "spare")
	w.waitForTraffic("at first", stations, want)

	for _, reversal := range []struct {
		name string
		do   func(w *world)
	}{
		{"the only policy", func(w *world) {
			deletePolicy(w)
			createPolicy(w)
		}},
		{"the only policy, across a restart", func(w *world) {
			deletePolicy(w)
			w.must(w.StopController(0, syscall.SIGKILL))
			w.must(w.StartController())
			createPolicy(w)
		}},
		{"a label", func(w *world) {
			w.relabel(web, nil)
			w.waitForRow("ACL", "match", allowHTTP, false)
			w.relabel(web, pod.Labels)
			w.waitForRow("ACL", "match", allowHTTP, true)
		}},
		{"a network", func(w *world) {
			deleteNetwork(w, "spare")
			createNetwork(w, "spare")
		}},
		{"one network for another", func(w *world) {
			deleteNetwork(w, "spare")
			createNetwork(w, "next")
		}},
	} {
		w.runSubtest(reversal.name, func(w *world) {
			w.must(w.Lab.WhileNorthdIsPaused(w.t.Context(), func() { reversal.do(w) }))
			if why := w.probe(client.station, web.station, "tcp/81", false); why != "" {
				w.t.Errorf("the policy doesn't hold: %s", why)
			}
			w.assertRecomputeChangesNothing()
			w.waitForTraffic("afterwards", stations, want)
		})
	}

	w.runSubtest("the deletion of an emptied switch, and a new one", func(w *world) {
		// The controller asks ovn-northd to catch up, and is stopped until it has.
		w.waitForRow("Logical_Switch", "name", "spare_", false)
		w.must(w.Lab.WhileNorthdIsPaused(w.t.Context(), func() {
			before := w.nbctlOn(0, "get", "NB_Global", ".", "nb_cfg")
			deleteNetwork(w, "next")
			w.nbctlOn(0, "wait-until", "NB_Global", ".", "nb_cfg>"+before)
			w.must(w.SignalController(1, syscall.SIGSTOP))
		}))
		w.must(w.Lab.WhileNorthdIsPaused(w.t.Context(), func() {
			w.must(w.SignalController(1, syscall.SIGCONT))
			w.waitForRow("Logical_Switch", "name", "next_", false)
			createNetwork(w, "last")
		}))
		w.assertRecomputeChangesNothing()
	})

	w.runSubtest("a MAC binding that comes after its router's port is gone", func(w *world) {
		router := podnet.LearnerName("learning")
		createLearning := func() {
			w.putFurtherNAD("default", "learning", map[string]any{"name": "learning", "netAttachDefName": "default/learning", "vlanID": 8, "learn": podnet.LearnAll})
			w.waitForRow("Logical_Router_Port", "name", podnet.LearnerPortName("learning"), true)
		}
		createLearning()
		first := w.nbctlOn(0, "get", "Logical_Router", router, "_uuid")
		w.must(w.Lab.WhileNorthdIsPaused(w.t.Context(), func() {
			deleteNetwork(w, "learning")
			createLearning()
			w.nbctlOn(0, "lr-add", "foreign")
		}))
		if w.nbctlOn(0, "get", "Logical_Router", router, "_uuid") == first {
			w.t.Error("the router has returned with the same UUID, which makes ovn-northd 26.03 use freed memory")
		}
		w.assertRecomputeChangesNothing()
		w.must(w.Lab.WhileNorthdIsPaused(w.t.Context(), func() {
			deleteNetwork(w, "learning")
			w.must(w.SignalController(1, syscall.SIGSTOP))
		}))
		// ovn-controller can write such a row for as long as the router's datapath exists.
		datapaths, err := w.Lab.Sbctl(w.t.Context(), "--bare", "--columns=_uuid", "find", "Datapath_Binding", "external_ids:name="+router)
		w.must(err)
		for datapath := range strings.FieldsSeq(datapaths) {
			_, err := w.Lab.Sbctl(w.t.Context(), "create", "MAC_Binding", "datapath="+datapath, "logical_port="+podnet.LearnerPortName("learning"), "ip=192.0.2.1")
			w.must(err)
		}
		w.must(w.SignalController(1, syscall.SIGCONT))
		w.waitForRow("Logical_Router", "name", router, false)
		w.assertRecomputeChangesNothing()
	})

	deletePolicy(w)
	w.waitForRow("Port_Group", "external_ids", "Netpol", false)
	w.waitForRow("Port_Group", "external_ids", "retired", false)
}
