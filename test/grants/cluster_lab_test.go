// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

// Package grants tests NetworkGrants with a real API server, and controllers that have the chart's rights.
package grants

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	source "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func TestMain(m *testing.M) { lab.Main(m) }

const (
	deploy    = "../../deploy/"
	namespace = "ovn-dhcp-ipam"

	controllerUser = "system:serviceaccount:" + namespace + ":ovn-dhcp-ipam-controller"
	installerUser  = "system:serviceaccount:" + namespace + ":ovn-dhcp-ipam-crd"
	grantCRD       = "crd/networkgrants.ovn-dhcp-ipam.io"
)

// cluster is a control plane with the NAD default/lan.
type cluster struct {
	*kube.ControlPlane
	t     *testing.T
	log   *slog.Logger
	admin string // a kubeconfig
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{ControlPlane: kube.New(t, kube.Options{Audit: true}), t: t, log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	var err error
	c.admin, err = c.Kubeconfig("admin", "system:masters")
	c.must(err)
	c.run("kubectl create -f " + deploy + "crds/k8s.cni.cncf.io_network-attachment-definitions.yaml")
	nad := filepath.Join(t.TempDir(), "lan.yaml")
	c.must(os.WriteFile(nad, []byte(manual.ReadInDefault(t, "deploy/examples/lan.yaml")), 0o644))
	c.await("kubectl create -f "+nad, "created")
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// output runs kubectl or Helm as the administrator, and returns the output with single spaces.
func (c *cluster) output(command string) (string, error) {
	words := strings.Fields(command)
	cmd := exec.CommandContext(c.t.Context(), kube.Tool(c.t, words[0]), words[1:]...)
	cmd.Env = append(cmd.Environ(), "KUBECONFIG="+c.admin, "KUBECACHEDIR="+c.Dir+"/cache")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", command, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " "), nil
}

func (c *cluster) run(command string) {
	c.t.Helper()
	_, err := c.output(command)
	c.must(err)
}

// await repeats a command until its output has a text.
func (c *cluster) await(command, want string) {
	c.t.Helper()
	poll.Eventually(c.t, func() error {
		out, err := c.output(command)
		if err == nil && !strings.Contains(out, want) {
			return fmt.Errorf("%s: got %q, want %q", command, out, want)
		}
		return err
	})
}

func (c *cluster) client(user string) *source.Client {
	kubeconfig, err := c.Kubeconfig(user)
	c.must(err)
	client, err := source.New(source.Config{Kubeconfig: kubeconfig, Component: "test", Log: c.log})
	c.must(err)
	return client
}

// install installs or upgrades the chart, and has the form's account create the CRD.
func (c *cluster) install(form installation.Form) {
	c.run("helm upgrade --install ipam " + deploy + "chart --create-namespace -n " + namespace + " --set form=" + string(form))
	user := controllerUser
	if form == installation.Interconnect {
		user = installerUser
	}
	poll.Eventually(c.t, func() error { return c.installationAs(user).EnsureGrantCRD(c.t.Context()) })
	c.await("kubectl get networkgrants", "")
}

func (c *cluster) installationAs(user string) *installation.Cluster {
	installed, err := installation.NewCluster(c.client(user).RESTConfig(), namespace, c.log)
	c.must(err)
	return installed
}

// config returns the configuration of a zone's controller, with the source that the command has.
func (c *cluster) config(zone string) controller.Config {
	objects := c.client(controllerUser).NewSource(zone).WithAdoptionsIn(namespace).WithGrants()
	return controller.Config{Source: objects, Database: &nbdb.Fake{}, Zone: zone, PluginType: installation.BesidePluginType, Log: c.log}
}

func (c *cluster) start(cfg controller.Config) (stop func()) {
	daemon, err := controller.New(cfg)
	c.must(err)
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := daemon.Run(ctx); ctx.Err() == nil {
			c.t.Errorf("the controller has ended: %v", err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	c.t.Cleanup(stop)
	return stop
}
