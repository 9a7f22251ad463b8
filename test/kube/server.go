// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The control plane's ports.
const (
	apiPort      = 6443
	etcdPort     = 2379
	etcdPeerPort = 2380
)

// writeKeys writes the certificates, keys and settings that kube-apiserver reads.
func (c *ControlPlane) writeKeys() error {
	server, err := c.authority.server(c.address)
	if err != nil {
		return err
	}
	tokens, err := newSigningKey()
	if err != nil {
		return err
	}
	for name, data := range map[string][]byte{
		"ca.crt": c.CA, "server.crt": server.cert, "server.key": server.key, "tokens.key": tokens, "admission.yaml": []byte(c.admission),
	} {
		if err := os.WriteFile(c.file(name), data, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// file returns the path of a file in the control plane's directory.
func (c *ControlPlane) file(name string) string { return filepath.Join(c.Dir, name) }

func (c *ControlPlane) etcdURL(port uint16) string {
	return fmt.Sprintf("http://%v", netip.AddrPortFrom(c.address, port))
}

// startEtcd starts etcd and waits until it accepts requests.
func (c *ControlPlane) startEtcd(ctx context.Context) error {
	path, err := find(c.bin, "etcd")
	if err != nil {
		return err
	}
	client, peer := c.etcdURL(etcdPort), c.etcdURL(etcdPeerPort)
	c.etcd, err = start(c.file("etcd.log"), path,
		"--name=test", "--data-dir="+c.file("etcd"),
		"--listen-client-urls="+client, "--advertise-client-urls="+client,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=test="+peer,
		"--unsafe-no-fsync", "--log-level=warn",
		// The only server needs no vote but its own, so the election can be short. Each heartbeat costs processor time.
		"--heartbeat-interval=50", "--election-timeout=250",
	)
	if err != nil {
		return fmt.Errorf("start etcd: %w", err)
	}
	c.log.Debug("server started", "name", "etcd", "pid", c.etcd.Cmd.Process.Pid)
	return c.etcd.await(ctx, func(ctx context.Context) error { return getOK(ctx, client+"/readyz") })
}

// StartAPIServer starts kube-apiserver and returns when the API can be used. In a new control
// plane it already runs.
func (c *ControlPlane) StartAPIServer(ctx context.Context) error {
	path, err := find(c.bin, "kube-apiserver")
	if err != nil {
		return err
	}
	flags, err := c.auditFlags()
	if err != nil {
		return err
	}
	flags = append(flags,
		"--etcd-servers="+c.etcdURL(etcdPort),
		"--bind-address="+c.address.String(), "--advertise-address="+c.address.String(), fmt.Sprintf("--secure-port=%d", apiPort),
		"--tls-cert-file="+c.file("server.crt"), "--tls-private-key-file="+c.file("server.key"),
		"--client-ca-file="+c.file("ca.crt"), "--authorization-mode=RBAC", "--allow-privileged=true",
		"--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file="+c.file("tokens.key"), "--service-account-signing-key-file="+c.file("tokens.key"),
		// By default it waits up to a minute for watches to end, and does not end them.
		"--shutdown-watch-termination-grace-period=10s",
		"--service-cluster-ip-range=10.96.0.0/16", "--endpoint-reconciler-type=none",
		// Kubernetes 1.36 has these policies by default.
		"--feature-gates=MutatingAdmissionPolicy=true", "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
		// Some clusters have this plugin. It requires a right of whoever sets blockOwnerDeletion.
		"--enable-admission-plugins=OwnerReferencesPermissionEnforcement",
		c.admissionFlag(),
	)
	if c.oldest {
		// Kubernetes 1.30 needs this for KubeconfigOnNode, which has no pod to bind a token to. Version 1.38 rejects the gate.
		flags = append(flags, "--feature-gates=ServiceAccountTokenNodeBinding=true")
	}
	c.apiserver, err = start(c.file("kube-apiserver.log"), path, flags...)
	if err != nil {
		return fmt.Errorf("start kube-apiserver: %w", err)
	}
	c.log.Debug("server started", "name", "kube-apiserver", "pid", c.apiserver.Cmd.Process.Pid)
	return c.apiserver.await(ctx, c.ready)
}

func (c *ControlPlane) admissionFlag() string {
	if c.admission == "" {
		// This plugin would refuse pods, since nothing makes the service account of a namespace.
		return "--disable-admission-plugins=ServiceAccount"
	}
	return "--admission-control-config-file=" + c.file("admission.yaml")
}

// ready returns nil if the API is complete.
func (c *ControlPlane) ready(ctx context.Context) error {
	if err := c.Client.RESTClient().Get().AbsPath("/readyz").Do(ctx).Error(); err != nil {
		return err
	}
	// The server makes these namespaces soon after its first start.
	for _, name := range []string{metav1.NamespaceDefault, metav1.NamespaceSystem} {
		if _, err := c.Client.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{}); err != nil {
			return err
		}
	}
	return nil
}

// StopAPIServer shuts kube-apiserver down in order, which ends all watches. What it has stored
// stays for the next StartAPIServer.
func (c *ControlPlane) StopAPIServer() error { return c.stopAPIServer(syscall.SIGTERM) }

// KillAPIServer kills kube-apiserver, as a crash would.
func (c *ControlPlane) KillAPIServer() error { return c.stopAPIServer(syscall.SIGKILL) }

// FreezeAPIServer stops kube-apiserver's process: connections stay open, but nothing answers.
// thaw continues it.
func (c *ControlPlane) FreezeAPIServer() (thaw func() error, err error) {
	process := c.apiserver.Cmd.Process
	return func() error { return process.Signal(syscall.SIGCONT) }, process.Signal(syscall.SIGSTOP)
}

func (c *ControlPlane) stopAPIServer(s syscall.Signal) error {
	p := c.apiserver
	c.apiserver = nil
	if p == nil {
		return nil
	}
	return p.stop(s)
}

// getOK returns an error unless a GET of the URL has status 200.
func getOK(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", url, response.Status)
	}
	return nil
}
