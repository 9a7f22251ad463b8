//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"path"
	"sync"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// otherForms maps the name of a test or subtest to the form that it has in place of interconnect.
var otherForms sync.Map

// useForm is for a test that can't run in the form interconnect. If the run asks for that form, the sites of the test and
// its subtests are installed in another one.
func useForm(t *testing.T, form installation.Form, reason string) {
	t.Helper()
	t.Logf("this test doesn't use the form interconnect, because %s", reason)
	otherForms.Store(t.Name(), form)
}

// keepSetup is like useForm, but leaves the sites as the test asks for them.
func keepSetup(t *testing.T, reason string) {
	t.Helper()
	useForm(t, "", reason)
}

const needsOurNADs = "it uses a ClusterUserDefinedNetwork, which OVN-Kubernetes serves where it is installed"

// formOf returns the form in which a test's site is installed from the shipped manifests. It returns "" if the site is to
// be as the test asks for it. matters says whether the site has several nodes or an API server, and names no form.
func formOf(t *testing.T, matters bool) installation.Form {
	t.Helper()
	if !testenv.WantsInterconnect(t, matters) {
		return ""
	}
	for name := t.Name(); name != "."; name = path.Dir(name) {
		if form, ok := otherForms.Load(name); ok {
			return form.(installation.Form)
		}
	}
	return installation.Interconnect
}

// charts maps the name of a test or subtest to the *site.Chart from which its sites are installed.
var charts sync.Map

// useChart installs the sites of a test and its subtests from the Helm chart, with one of the chart's values files.
// They have this form whatever the run or a subtest asks for.
func useChart(t *testing.T, form installation.Form, valuesFile string) {
	t.Helper()
	testenv.NeedsTools(t)
	const folder = "../../deploy/chart"
	chart, err := site.RenderChart(t.Context(), folder, string(form), path.Join(folder, valuesFile))
	if err != nil {
		t.Fatal(err)
	}
	charts.Store(t.Name(), chart)
}

// applyForm changes a test's options for the form that the run or useChart has chosen.
func applyForm(t *testing.T, o *site.Options) {
	t.Helper()
	for name := t.Name(); name != "."; name = path.Dir(name) {
		if chart, ok := charts.Load(name); ok {
			o.Chart = chart.(*site.Chart)
			addAPI(t, o)
			return
		}
	}
	hasAPI := o.Kube != nil || o.Pool != nil
	isCluster := hasAPI || o.Lab.Nodes > 1 || o.Lab.ZonePerNode
	form := formOf(t, isCluster && o.Form == "")
	if form == "" {
		return
	}
	o.Form = string(form)
	o.Overlays = "../../deploy/overlays"
	o.Lab.ZonePerNode = form == installation.Interconnect
	if !hasAPI {
		addAPI(t, o)
		// A test that was written for files doesn't wait for the Lease of a controller that it has killed.
		o.ControllerArgs = append([]string{"--leader-elect=false"}, o.ControllerArgs...)
	}
}

// requireInterconnect changes a test's options to the form interconnect with an API server, whatever the run asks for.
func requireInterconnect(t *testing.T, o *site.Options) {
	t.Helper()
	o.Form = string(installation.Interconnect)
	o.Overlays = "../../deploy/overlays"
	o.Lab.ZonePerNode = true
	addAPI(t, o)
}

// hasZonePerNode reports whether the world is in the form interconnect.
func (w *world) hasZonePerNode() bool { return w.Form() == string(installation.Interconnect) }
