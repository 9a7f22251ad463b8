// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

func TestTraceNamesBrokenObjects(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w, _ := newTraceWorld(t)
	args := w.traceArgsOn(0, "healthy", w.controller)
	policy := policyYAML("web", "{podSelector: {}, ingress: [{}]}")
	grant := "{apiVersion: ovn-dhcp-ipam.io/v1alpha1, kind: NetworkGrant, metadata: {name: routers}, " +
		"spec: {network: {name: lan}, namespaces: [default], privileges: {stations: 2}}}"
	for _, object := range []string{policy, grant} {
		w.apply(strings.Replace(object, ": lan}", ": lna}", 1))
	}
	t.Log(w.waitForReport(0, args, "MultiNetworkPolicy default/web", "default/lna", "NetworkGrant routers"))
	w.apply(policy)
	w.apply(grant)
	w.waitForHealthyTrace()
}
