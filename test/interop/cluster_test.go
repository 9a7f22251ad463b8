//go:build interop

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package interop runs the product beside a real OVN-Kubernetes, whose programs the user supplies: see
// docs/installation/ovn-kubernetes.md.
package interop

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/ovnkube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

func TestMain(m *testing.M) { lab.Main(m, site.Fetch) }

// cluster is one node with OVN, the Kubernetes API, the product and OVN-Kubernetes.
type cluster struct {
	*site.Site
	t          *testing.T
	api        *kube.ControlPlane
	admin      string // kubeconfig
	bin        string
	build      ovnkube.Build
	theirs     *ovnkube.Installation
	processes  map[string]*lab.Process // of OVN-Kubernetes
	controller int                     // number of our controller in the site
	hasDHCP    bool                    // OVN-Kubernetes has DHCP networks of its own
}

// newCluster returns a cluster in which neither side runs yet. zone is that of our controller; "" for none.
func newCluster(t *testing.T, form, zone string) *cluster {
	return newClusterIn(t, lab.Options{}, form, zone)
}

// newClusterIn is newCluster for any lab with one node.
func newClusterIn(t *testing.T, options lab.Options, form, zone string) *cluster {
	c := &cluster{t: t, bin: t.TempDir(), build: ovnkube.Build(os.Getenv("OVNKUBE")), processes: map[string]*lab.Process{}}
	c.must(c.build.Check("ovnkube-identity"))
	ovn, err := c.build.OVN()
	c.must(err)
	options.OVN = ovn
	c.hasDHCP, err = c.build.HasDHCP()
	c.must(err)
	tools := kube.ToolPath(t, "helm", "kubectl", "cni")
	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))
	c.must(site.Build(t.Context(), c.bin, "-race"))
	c.api = kube.New(t, kube.Options{})
	c.admin, err = c.api.Kubeconfig("admin", "system:masters")
	c.must(err)
	c.Site = site.New(t, site.Options{
		Lab: options, Bin: c.bin, Kube: c.api, RBAC: "../../deploy/base/rbac.yaml", Form: form,
		// The last --kubeconfig counts.
		NodeArgs: []string{"--kubeconfig", c.podKubeconfig("ovn-dhcp-ipam-node")},
		ControllerArgs: []string{
			"--kubeconfig", c.podKubeconfig("ovn-dhcp-ipam-controller"), "--zone=" + zone,
			fmt.Sprint("--networks=", form == "in-place"), "--leader-elect-lease-duration=1m",
		},
	})
	c.stopOurs()
	return c
}

// podKubeconfig returns a kubeconfig with the identity that a daemon's pod has on the node.
func (c *cluster) podKubeconfig(account string) string {
	config, err := clientcmd.LoadFromFile(c.admin)
	c.must(err)
	user := config.AuthInfos["admin"]
	user.Impersonate = "system:serviceaccount:ovn-dhcp-ipam:" + account
	user.ImpersonateUserExtra = map[string][]string{"authentication.kubernetes.io/node-name": {"node1"}}
	path := filepath.Join(c.t.TempDir(), account)
	c.must(clientcmd.WriteToFile(*config, path))
	return path
}

func (c *cluster) stopOurs() {
	c.must(c.StopNode(0, syscall.SIGTERM))
	c.must(c.StopController(c.controller, syscall.SIGTERM))
}

func (c *cluster) startOurs() {
	c.controller++
	c.must(c.StartController())
	c.must(c.StartNode(c.t.Context(), 0))
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// run runs kubectl or the product as the administrator.
func (c *cluster) run(program string, args ...string) (string, error) {
	out, err := exec.CommandContext(c.t.Context(), program, append(args, "--kubeconfig", c.admin)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s %v: %w: %s", program, args, err, out)
	}
	return string(out), err
}

func (c *cluster) kubectl(args ...string) string {
	c.t.Helper()
	out, err := c.run("kubectl", args...)
	c.must(err)
	return out
}

// product runs a command of the product that must succeed.
func (c *cluster) product(args ...string) string {
	c.t.Helper()
	out, err := c.run(filepath.Join(c.bin, "ovn-dhcp-ipam"), args...)
	c.must(err)
	return out
}

func (c *cluster) apply(manifest string) {
	c.t.Helper()
	path := filepath.Join(c.t.TempDir(), "manifest.yaml")
	c.must(os.WriteFile(path, []byte(manifest), 0o600))
	c.kubectl("apply", "-f", path)
}

func (c *cluster) nbctl(args ...string) string {
	c.t.Helper()
	out, err := c.Lab.Nbctl(c.t.Context(), args...)
	c.must(err)
	return strings.TrimSpace(out)
}

// eventually waits until condition returns nil. It gives up when a process of OVN-Kubernetes has ended.
func (c *cluster) eventually(condition func() error) {
	c.t.Helper()
	poll.Eventually(c.t, func() error {
		err := condition()
		if err == nil {
			return nil
		}
		for name, process := range c.processes {
			select {
			case <-process.Ended:
				c.t.Fatalf("%s has ended, while: %v", name, err)
			default:
			}
		}
		return err
	})
}

// awaitText waits until what read returns has all the texts.
func (c *cluster) awaitText(read func() string, texts ...string) {
	c.t.Helper()
	c.eventually(func() error {
		got := read()
		for _, text := range texts {
			if !strings.Contains(got, text) {
				return fmt.Errorf("%q is missing in %q", text, got)
			}
		}
		return nil
	})
}
