// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// startTimeout ends a start that hangs; a server that exits is noticed at once. A start needs about ten seconds of processor
// time, and can get less than a tenth of a processor when many labs start beside a compiler.
const startTimeout = 6 * time.Minute

// Options describe a control plane. The zero value is good for a test.
type Options struct {
	// Dir has keys, data, kubeconfigs and logs. Start makes it, so it must not exist, and Stop
	// removes it. "" means a private directory.
	Dir string
	// Bin has the folders with etcd and kube-apiserver, in the form of PATH. "" means those of Tools.
	Bin string
	// Oldest selects the API server of the oldest supported Kubernetes, which "make oldest-kubernetes" installs.
	Oldest bool
	// Log gets a line for each thing that is started. nil means none.
	Log *slog.Logger
	// Audit records the requests, for Requests.
	Audit bool
	// AdmissionConfig is the content of kube-apiserver's --admission-control-config-file. With it, pods need an existing
	// service account, as in a real cluster.
	AdmissionConfig string
}

// A ControlPlane is a running control plane. Its methods may be called concurrently, except for
// Stop and those that start, end and freeze the API server.
type ControlPlane struct {
	// Dir is the absolute path of the control plane's directory.
	Dir string
	// Endpoint is the URL of the API. It is valid in this process's network namespace and in
	// connected nodes.
	Endpoint string
	// CA is the certificate of the authority that has issued the server's certificate, in PEM.
	CA []byte
	// Admin is a client configuration with all rights and without a rate limit. Client and
	// Dynamic use it.
	Admin   *rest.Config
	Client  *kubernetes.Clientset
	Dynamic *dynamic.DynamicClient

	log       *slog.Logger
	bin       string
	oldest    bool
	audit     bool
	admission string
	address   netip.Addr
	authority *authority
	etcd      *process
	apiserver *process // nil while it is stopped
	stop      func() error

	mu      sync.Mutex // guards the fields below
	devices []string   // this process's ends of the links to nodes
}

// Start starts a control plane and returns when the API can be used. ctx limits only the start.
// lab.Main or lab.Isolate must have isolated the process.
func Start(ctx context.Context, o Options) (*ControlPlane, error) {
	c, err := begin(ctx, o)
	if err != nil && c != nil {
		return nil, errors.Join(err, c.Stop())
	}
	return c, err
}

// New starts a control plane for a test, and stops it when the test ends. If the control plane
// can't be started, the test fails at once. If the test has failed, the servers' logs are kept,
// and its output says where.
func New(t testing.TB, o Options) *ControlPlane {
	t.Helper()
	testenv.NeedsTools(t)
	testenv.TakeSlot(t)
	c, err := begin(t.Context(), o)
	if c != nil {
		t.Cleanup(func() { c.stopAfter(t) })
	}
	if err != nil {
		t.Fatalf("start control plane: %v", err)
	}
	return c
}

// stopAfter stops the control plane of a test that has ended. If the test has failed, it keeps the logs.
func (c *ControlPlane) stopAfter(t testing.TB) {
	testenv.KeepLogs(t, c.Dir)
	c.reportProcessorTime(t)
	if err := c.Stop(); err != nil {
		t.Errorf("stop control plane: %v", err)
	}
}

func (c *ControlPlane) reportProcessorTime(t testing.TB) {
	c.etcd.reportProcessorTime(t)
	c.apiserver.reportProcessorTime(t)
}

// begin starts a control plane. The caller must stop a control plane that it returns, even if
// it also returns an error.
func begin(ctx context.Context, o Options) (*ControlPlane, error) {
	if err := isolated(); err != nil {
		return nil, err
	}
	began := time.Now()
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, fmt.Errorf("not done within %v", startTimeout))
	defer cancel()

	c := &ControlPlane{log: o.Log, bin: o.Bin, oldest: o.Oldest, audit: o.Audit, admission: o.AdmissionConfig}
	if c.log == nil {
		c.log = slog.New(slog.DiscardHandler)
	}
	var err error
	if c.bin == "" {
		server := "kube-apiserver"
		if o.Oldest {
			server = "oldest-kubernetes"
		}
		if c.bin, err = Tools(ctx, "etcd", server); err != nil {
			return nil, err
		}
	}
	if c.authority, err = newAuthority(); err != nil {
		return nil, err
	}
	if c.Dir, err = makeDir(o.Dir); err != nil {
		return nil, err
	}
	c.stop = sync.OnceValue(c.stopAll)
	if err := c.up(ctx); err != nil {
		return c, err
	}
	c.log.Info("control plane is up", "dir", c.Dir, "endpoint", c.Endpoint, "took", time.Since(began).Round(time.Millisecond))
	return c, nil
}

// isolated returns an error if the process is not isolated. The control plane's address would
// then be one of the host, and its servers could outlive the program.
func isolated() error {
	ours, err := os.Stat("/proc/self/exe")
	if err != nil {
		return err
	}
	if first, err := os.Stat("/proc/1/exe"); err != nil || !os.SameFile(ours, first) {
		return errors.New("a control plane is started by a process that has called lab.Main or lab.Isolate first")
	}
	return nil
}

// makeDir makes an empty directory.
func makeDir(dir string) (string, error) {
	if dir == "" {
		return os.MkdirTemp("/run", "kube")
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", err
	}
	return dir, os.Mkdir(dir, 0o755)
}

func (c *ControlPlane) up(ctx context.Context) (err error) {
	address, err := takeAddress()
	if err != nil {
		return err
	}
	c.address = address
	c.Endpoint = fmt.Sprintf("https://%v", netip.AddrPortFrom(address, apiPort))
	c.CA = c.authority.pem()
	if err := c.writeKeys(); err != nil {
		return err
	}
	if err := c.newClients(); err != nil {
		return err
	}
	if err := c.startEtcd(ctx); err != nil {
		return err
	}
	return c.StartAPIServer(ctx)
}

// newClients makes the clients with all rights.
func (c *ControlPlane) newClients() (err error) {
	if c.Admin, err = c.Config("admin", "system:masters"); err != nil {
		return err
	}
	c.Admin.QPS = -1
	if c.Client, err = kubernetes.NewForConfig(c.Admin); err != nil {
		return err
	}
	c.Dynamic, err = dynamic.NewForConfig(c.Admin)
	return err
}

// Stop ends kube-apiserver and then etcd, disconnects the nodes and removes the directory. The
// error says what could not be ended or removed, and which server had ended by itself before.
// Later calls return the same error.
func (c *ControlPlane) Stop() error { return c.stop() }

func (c *ControlPlane) stopAll() error {
	// SIGKILL is enough: what the servers would clean up goes with the directory.
	errs := []error{c.stopAPIServer(syscall.SIGKILL)}
	if c.etcd != nil {
		errs = append(errs, c.etcd.stop(syscall.SIGKILL))
	}
	errs = append(errs, c.disconnectNodes(), c.recordRights())
	if c.address.IsValid() {
		errs = append(errs, giveAddress(c.address))
	}
	return errors.Join(append(errs, os.RemoveAll(c.Dir))...)
}
