//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// An optOut says why a test can't run in the form interconnect, and in which form it runs instead.
type optOut struct {
	// form is installed from the shipped manifests. Without one, the test keeps the set-up that it asks for.
	form   installation.Form
	reason string
}

// optOuts lists the tests and subtests that can't run in the form interconnect.
var optOuts = map[string]optOut{
	"TestStandalone":                  {reason: "the command standalone is for a host without Kubernetes"},
	"TestChaos/directory":             {reason: "it tests the directory, and TestChaos/Kubernetes is its twin"},
	"TestPath/directory":              {reason: "it tests the directory, and TestPath/Kubernetes is its twin"},
	"TestConcurrentAnnotationWriters": {reason: "it shares OVN-Kubernetes' annotation, and a new installation beside it has its own"},
	"TestFrozenLeader":                {installation.Beside, "the controllers of zones elect no leader"},
	"TestClusterUserDefinedNetwork":   {installation.InPlace, needsOurNADs},
	"TestNodeReadsFewPods":            {installation.InPlace, "it counts the search for OVN-Kubernetes in a cluster that doesn't have it"},
	"TestGrantChangesLoseNoPing":      {installation.InPlace, needsOurNADs},
	"TestPanicsInController":          {installation.InPlace, needsOurNADs},
	"TestImportExample":               {installation.InPlace, needsOurNADs},
}

const needsOurNADs = "it uses a ClusterUserDefinedNetwork, which OVN-Kubernetes serves where it is installed"

// formOf returns the form in which a test's site is installed from the shipped manifests. It returns "" if the site is to
// be as the test asks for it.
func formOf(t *testing.T) installation.Form {
	t.Helper()
	if !testenv.WantsInterconnect(t.Name()) {
		return ""
	}
	out, ok := optOutOf(t.Name())
	if !ok {
		return installation.Interconnect
	}
	t.Logf("this site isn't in the form interconnect, because %s", out.reason)
	return out.form
}

func optOutOf(test string) (optOut, bool) {
	for name, out := range optOuts {
		if test == name || strings.HasPrefix(test, name+"/") {
			return out, true
		}
	}
	return optOut{}, false
}

// applyForm changes a test's options for the form that the run has chosen.
func applyForm(t *testing.T, o *site.Options) {
	t.Helper()
	form := formOf(t)
	if form == "" {
		return
	}
	o.Form = string(form)
	o.Overlays = "../../deploy/overlays"
	o.Lab.ZonePerNode = form == installation.Interconnect
	if o.Kube == nil {
		o.Kube = kube.New(t, kube.Options{Audit: dropsEvents()})
		// A test that was written for files doesn't wait for the Lease of a controller that it has killed.
		o.ControllerArgs = append([]string{"--leader-elect=false"}, o.ControllerArgs...)
	}
}

// hasZonePerNode reports whether the world is in the form interconnect.
func (w *world) hasZonePerNode() bool { return w.Form() == string(installation.Interconnect) }

func TestOptOutsNameTests(t *testing.T) {
	w := &world{t: t}
	files, err := filepath.Glob("*_test.go")
	w.must(err)
	var source strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		w.must(err)
		source.Write(text)
	}
	for name, out := range optOuts {
		topLevel, _, _ := strings.Cut(name, "/")
		if !strings.Contains(source.String(), "\nfunc "+topLevel+"(") {
			t.Errorf("optOuts names %s, which doesn't exist", name)
		}
		if out.reason == "" {
			t.Errorf("%s opts out without a reason", name)
		}
	}
}
