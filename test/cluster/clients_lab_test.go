//go:build lab || cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestClientsStayInside checks a client that the cluster's env has no command for. It must reach the API only from the
// cluster's network namespace, because the API server's address is someone else's outside of it.
func TestClientsStayInside(t *testing.T) {
	testenv.Declare(t, testenv.System)
	const client = `"$(. "$CLUSTER/options"; PATH=$TOOLS command -v kubectl)"`
	if server := shell(t, client+" config view --minify -o jsonpath={.clusters[0].cluster.server}"); !strings.HasPrefix(server, "https://127.0.0.1:") {
		t.Fatalf("a client outside of the cluster would connect to %s", server)
	}
	if out, err := try(client + " get --raw /readyz"); err == nil || !strings.Contains(out, "Run it as: control COMMAND") {
		t.Errorf("a client outside of the cluster: %v\n%s", err, out)
	}
	shell(t, "control "+client+" get --raw /readyz")
}
