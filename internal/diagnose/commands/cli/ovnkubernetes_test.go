// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"regexp"
	"strings"
	"testing"
)

// besideItsDHCP has a DHCP network of OVN-Kubernetes, campus, and one of ours, lan. The pod "theirs" is on the first,
// and the pod "both" is on both.
const besideItsDHCP = "testdata/beside-its-dhcp"

func TestStatusOfLeasesOfOVNKubernetes(t *testing.T) {
	out, err := printed(t, func() error { return runStatus(t.Context(), []string{"--objects", besideItsDHCP}) })
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []string{
		`both .* default/lan .* 192\.0\.2\.10/24 +bound `,
		`both .* default/campus .* 192\.0\.2\.11/24 +external `,
		`theirs .* default/campus .* 192\.0\.2\.12/24 +external `,
	} {
		if !regexp.MustCompile(row).MatchString(out) {
			t.Errorf("no row matches %q:\n%s", row, out)
		}
	}
	out, err = printed(t, func() error { return runStatus(t.Context(), []string{"--problems", "--objects", besideItsDHCP}) })
	if err != nil || strings.Contains(out, "default/campus") {
		t.Errorf("status --problems = %q, %v, want no attachment", out, err)
	}
}

func TestTraceLeavesOutNetworksOfOVNKubernetes(t *testing.T) {
	trace := func(args ...string) (string, error) {
		none := t.TempDir() + "/none" // no daemon runs
		return printed(t, func() error {
			return runTrace(t.Context(), append(args, "--objects", besideItsDHCP, "--node-socket", none, "--controller-socket", none))
		})
	}
	out, _ := trace("pod", "default/both")
	if !strings.Contains(out, "network default/lan") || strings.Contains(out, "network default/campus") {
		t.Errorf("the trace of a pod on both networks should be of default/lan alone:\n%s", out)
	}
	_, err := trace("pod", "default/theirs")
	if err == nil || !strings.Contains(err.Error(), "OVN-Kubernetes attaches the pod to default/campus") {
		t.Errorf("the trace of a pod of OVN-Kubernetes ends with %v", err)
	}
	out, _ = trace("pod", "default/theirs", "--network", "default/campus")
	if !strings.Contains(out, "network default/campus") {
		t.Errorf("--network has no effect:\n%s", out)
	}
}
