// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package ovnkube runs a user's build of OVN-Kubernetes on a lab's first node: its cluster manager and
// the controller of the node's zone, without ovnkube-node. test/interop/README.md describes the build's folder.
package ovnkube

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// OVN-Kubernetes' accounts. Its namespace is not the usual one, so that our admission policy can't know it by name.
const (
	namespace          = "network"
	ClusterManagerUser = "system:serviceaccount:" + namespace + ":ovnkube-cluster-manager"
	nodeUser           = "system:ovn-node:node1"
	nodeGroup          = "system:ovn-nodes"
)

//go:embed node.yaml
var nodePatch string

// Build is the absolute path of the folder with a build.
type Build string

// Check returns an error if the folder lacks ovnkube, the CRDs or one of the further programs.
func (b Build) Check(programs ...string) error {
	for _, name := range append([]string{"ovnkube", "crds"}, programs...) {
		if _, err := os.Stat(b.Path(name)); err != nil {
			return fmt.Errorf("OVNKUBE=%q: %w; test/interop/README.md says what the directory must have", b, err)
		}
	}
	return nil
}

// Path returns the path of a file of the build.
func (b Build) Path(name string) string { return filepath.Join(string(b), name) }

// OVN returns the folder for lab.Options: the build's own OVN, or else 25.03.
func (b Build) OVN() (string, error) {
	if _, err := os.Stat(b.Path("ovn")); err != nil {
		fmt.Fprintf(os.Stderr, "%v: using OVN 25.03, which may be too old for this ovnkube\n", err)
		return lab.OVN25()
	}
	return b.Path("ovn"), nil
}

// HasDHCP reports whether the build serves networks with DHCP. Its CRD then has that among the modes of IPAM.
func (b Build) HasDHCP() (bool, error) {
	crd, err := os.ReadFile(b.Path("crds/k8s.ovn.org_clusteruserdefinednetworks.yaml"))
	return regexp.MustCompile(`(?m)^ *- DHCP$`).Match(crd), err
}

// Installation is a cluster in which a build can run.
type Installation struct {
	build Build
	api   *kube.ControlPlane
	lab   *lab.Lab
	// The kubeconfigs of the two processes.
	manager, controller string
}

// Install creates what the build's chart and ovnkube-node would. The lab's node has to be in the API,
// and connected to it. A process can have only one installation.
func (b Build) Install(ctx context.Context, api *kube.ControlPlane, l *lab.Lab) (_ *Installation, err error) {
	i := &Installation{build: b, api: api, lab: l}
	if err := i.createObjects(ctx); err != nil {
		return nil, err
	}
	if _, err := l.Nbctl(ctx, "--wait=sb", "set", "NB_Global", ".", "name=node1"); err != nil {
		return nil, err
	}
	// ovnkube looks for the databases here. An isolated process has a /run of its own, in which an earlier lab may have left links.
	if err := os.MkdirAll("/run/ovn", 0o755); err != nil {
		return nil, err
	}
	for name, endpoint := range map[string]string{"ovnnb_db.sock": l.NB, "ovnsb_db.sock": l.SB} {
		link := filepath.Join("/run/ovn", name)
		if _, err := os.Readlink(link); err == nil {
			_ = os.Remove(link) // if that fails, so does Symlink
		}
		if err := os.Symlink(strings.TrimPrefix(endpoint, "unix:"), link); err != nil {
			return nil, err
		}
	}
	if i.manager, err = api.Kubeconfig(ClusterManagerUser); err != nil {
		return nil, err
	}
	i.controller, err = api.Kubeconfig(nodeUser, nodeGroup)
	return i, err
}

func (i *Installation) createObjects(ctx context.Context) error {
	tools, err := kube.Tools(ctx, "kubectl")
	if err != nil {
		return err
	}
	admin, err := i.api.Kubeconfig("ovnkube-installer", "system:masters")
	if err != nil {
		return err
	}
	for _, args := range [][]string{
		{"apply", "--server-side", "--force-conflicts", "-f", i.build.Path("crds")},
		{"wait", "--for=condition=Established", "crds", "--all"},
		{"create", "namespace", namespace},
		{"create", "clusterrolebinding", "ovn-kubernetes", "--clusterrole=cluster-admin", "--user=" + ClusterManagerUser, "--group=" + nodeGroup},
		{"patch", "node", "node1", "--subresource=status", "--patch", nodePatch},
	} {
		cmd := exec.CommandContext(ctx, "env", slices.Concat([]string{"PATH=" + tools, "kubectl", "--kubeconfig", admin}, args)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("kubectl %v: %w: %s", args, err, out)
		}
	}
	return nil
}

// NodeKubeconfig returns the kubeconfig with which ovnkube-node would write the annotations of pods.
func (i *Installation) NodeKubeconfig() string { return i.controller }

// ClusterManager returns the command of the cluster manager, with further arguments.
func (i *Installation) ClusterManager(args ...string) *exec.Cmd {
	return i.command("cluster-manager", i.manager, args)
}

// Controller returns the command of the zone's controller, with further arguments.
func (i *Installation) Controller(args ...string) *exec.Cmd {
	return i.command("ovnkube-controller", i.controller, args)
}

func (i *Installation) command(role, kubeconfig string, more []string) *exec.Cmd {
	args := []string{
		"--init-" + role + "=node1", "--k8s-kubeconfig=" + kubeconfig,
		"--k8s-apiserver=" + i.api.Endpoint, "--k8s-cacert=" + filepath.Join(i.api.Dir, "ca.crt"), "--ovn-config-namespace=" + namespace,
		"--cluster-subnets=10.244.0.0/16/24", "--k8s-service-cidrs=10.96.0.0/16", "--gateway-mode=shared",
		"--enable-multi-network", "--enable-multi-networkpolicy", "--enable-network-segmentation", "--enable-network-qos",
	}
	return i.lab.Nodes[0].Command(context.Background(), i.build.Path("ovnkube"), append(args, more...)...)
}
