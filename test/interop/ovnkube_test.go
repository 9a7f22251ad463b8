//go:build interop

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// OVN-Kubernetes' accounts. Its namespace is not the usual one, so that our admission policy can't know it by name.
const (
	theirNamespace = "network"
	clusterManager = "system:serviceaccount:" + theirNamespace + ":ovnkube-cluster-manager"
	ovnkubeNode    = "system:ovn-node:node1"
)

// installOVNKubernetes creates what its chart and ovnkube-node would, and starts its webhook.
func (c *cluster) installOVNKubernetes() {
	c.kubectl("apply", "--server-side", "--force-conflicts", "-f", filepath.Join(c.ovnkubeDir, "crds"))
	c.kubectl("wait", "--for=condition=Established", "crds", "--all")
	c.kubectl("create", "namespace", theirNamespace)
	c.kubectl("create", "clusterrolebinding", "ovn-kubernetes", "--clusterrole=cluster-admin", "--user="+clusterManager, "--group=system:ovn-nodes")
	c.kubectl("patch", "node", "node1", "--subresource=status", "--patch-file=testdata/node.yaml")
	c.nbctl("set", "NB_Global", ".", "name=node1")

	// ovnkube looks for the databases here. The test has a /run of its own.
	c.must(os.MkdirAll("/run/ovn", 0o755))
	c.must(os.Symlink(strings.TrimPrefix(c.Lab.NB, "unix:"), "/run/ovn/ovnnb_db.sock"))
	c.must(os.Symlink(strings.TrimPrefix(c.Lab.SB, "unix:"), "/run/ovn/ovnsb_db.sock"))

	// The webhook is at the API server's address, and so can use its certificate.
	api, err := url.Parse(c.api.Endpoint)
	c.must(err)
	certs := c.t.TempDir()
	c.must(os.Symlink(filepath.Join(c.api.Dir, "server.crt"), filepath.Join(certs, "tls.crt")))
	c.must(os.Symlink(filepath.Join(c.api.Dir, "server.key"), filepath.Join(certs, "tls.key")))
	c.start("webhook", exec.Command(filepath.Join(c.ovnkubeDir, "ovnkube-identity"),
		"--kubeconfig="+c.admin, "--k8s-apiserver="+c.api.Endpoint, "--disable-approver",
		"--webhook-host="+api.Hostname(), "--webhook-port=9443", "--webhook-cert-dir="+certs, "--extra-allowed-user="+clusterManager))
	c.apply(fmt.Sprintf(`
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: ovnkube-identity}
webhooks:
- name: pod.ovnkube-identity.example
  clientConfig: {url: "https://%s:9443/pod", caBundle: %s}
  admissionReviewVersions: [v1]
  sideEffects: None
  rules: [{operations: [UPDATE], apiGroups: [""], apiVersions: [v1], resources: [pods/status]}]
`, api.Hostname(), base64.StdEncoding.EncodeToString(c.api.CA)))
}

// startOVNKubernetes starts its cluster manager and the controller of the node's zone.
func (c *cluster) startOVNKubernetes() {
	common := []string{
		"--k8s-apiserver=" + c.api.Endpoint, "--k8s-cacert=" + filepath.Join(c.api.Dir, "ca.crt"), "--ovn-config-namespace=" + theirNamespace,
		"--cluster-subnets=10.244.0.0/16/24", "--k8s-service-cidrs=10.96.0.0/16", "--gateway-mode=shared",
		"--enable-multi-network", "--enable-multi-networkpolicy", "--enable-network-segmentation", "--enable-network-qos",
	}
	run := func(role, user string, groups ...string) {
		kubeconfig, err := c.api.Kubeconfig(user, groups...)
		c.must(err)
		args := slices.Concat([]string{"--init-" + role + "=node1", "--k8s-kubeconfig=" + kubeconfig}, common)
		c.start(role, c.Lab.Nodes[0].Command(context.Background(), filepath.Join(c.ovnkubeDir, "ovnkube"), args...))
	}
	run("cluster-manager", clusterManager)
	run("ovnkube-controller", ovnkubeNode, "system:ovn-nodes")
}

func (c *cluster) stopOVNKubernetes() {
	c.stop("ovnkube-controller")
	c.stop("cluster-manager")
}

func (c *cluster) start(name string, cmd *exec.Cmd) {
	process, err := lab.StartProcess(cmd, filepath.Join(c.t.TempDir(), name+".log"))
	c.must(err)
	c.processes[name] = process
	c.t.Cleanup(func() {
		c.stop(name)
		if c.t.Failed() {
			c.t.Log(process.Failure())
		}
	})
}

func (c *cluster) stop(name string) {
	process, running := c.processes[name]
	if !running {
		return
	}
	delete(c.processes, name)
	_ = process.Cmd.Process.Kill() // it may have ended
	<-process.Ended
}
