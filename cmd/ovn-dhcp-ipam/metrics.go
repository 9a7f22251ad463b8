// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"
	clientmetrics "k8s.io/client-go/tools/metrics"
	"k8s.io/client-go/util/cert"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// metricsServer serves the metrics of a process while it runs, and says whether it is ready.
type metricsServer struct {
	address  string // empty for none
	profiles bool
	// secure is the address for metrics by HTTPS, to callers that api authorizes. It may be empty.
	secure       string
	certDir      string       // empty for a self-signed certificate
	api          *kube.Client // nil with a directory of objects
	registry     *prometheus.Registry
	level        *slog.LevelVar
	dependencies *dependency.List
	log          *slog.Logger // nil if the process has no dependencies
	// ready returns an error while the process can't do its work.
	ready func(ctx context.Context) error
	// live is nil until the process has a check that returns an error if it is stuck.
	live atomic.Pointer[func(ctx context.Context) error]
}

func (c *common) addMetrics() *metricsServer {
	m := &metricsServer{registry: prometheus.NewRegistry(), level: &c.level}
	m.ready = func(context.Context) error { return nil }
	m.dependencies, _ = metrics.Dependencies(m.registry) // An empty registry takes any metric.
	requests := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "rest_client_requests_total",
		Help: "Requests to the Kubernetes API, by status code and method.",
	}, []string{"code", "method"})
	m.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), requests)
	clientmetrics.Register(clientmetrics.RegisterOpts{RequestResult: requestCounter{requests}})
	c.set.StringVar(&m.address, "metrics-bind-address", "", "serve Prometheus metrics (/metrics) and health checks (/livez, /readyz) on `HOST:PORT`; leave empty to disable")
	c.set.BoolVar(&m.profiles, "pprof", false, "also serve profiles (/debug/pprof/) on --metrics-bind-address, to local clients only")
	return m
}

// requestCounter counts requests as Kubernetes' own programs do.
type requestCounter struct{ requests *prometheus.CounterVec }

// Increment implements metrics.ResultMetric of client-go.
func (c requestCounter) Increment(_ context.Context, code, method, _ string) {
	c.requests.WithLabelValues(code, method).Inc()
}

// metrics returns a handler for the metrics alone.
func (m *metricsServer) metrics() *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{}))
	return mux
}

// handler returns a handler for the metrics, health, log level and profiles.
func (m *metricsServer) handler() http.Handler {
	mux := m.metrics()
	mux.HandleFunc("GET /livez", m.serveLiveness)
	mux.HandleFunc("GET /readyz", m.serveReadiness)
	mux.Handle("PUT /log-level", local(http.HandlerFunc(m.setLevel)))
	if m.profiles {
		mux.Handle("GET /debug/pprof/", local(http.HandlerFunc(pprof.Index)))
		mux.Handle("GET /debug/pprof/profile", local(http.HandlerFunc(pprof.Profile)))
		mux.Handle("GET /debug/pprof/trace", local(http.HandlerFunc(pprof.Trace)))
	}
	return mux
}

// setLevel sets the level of the log.
func (m *metricsServer) setLevel(w http.ResponseWriter, r *http.Request) {
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 16))
	if err == nil {
		err = m.level.UnmarshalText(text)
	}
	if err != nil {
		http.Error(w, fmt.Sprintf("log level: %v: want debug, info, warn or error", err), http.StatusBadRequest)
	}
}

// local serves only callers on the same machine. Users of "kubectl port-forward" are such callers of a pod.
func local(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if from, err := netip.ParseAddrPort(r.RemoteAddr); err != nil || !from.Addr().Unmap().IsLoopback() {
			http.Error(w, "only for callers on the same machine, such as kubectl port-forward", http.StatusForbidden)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// run runs main, and serves metrics until it returns.
func (m *metricsServer) run(ctx context.Context, main func(ctx context.Context) error) error {
	g, ctx := errgroup.WithContext(dependency.NewContext(ctx, m.dependencies))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if m.log != nil {
		go m.dependencies.Log(ctx, m.log)
	}
	if m.address != "" {
		listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", m.address)
		if err != nil {
			return fmt.Errorf("flag --metrics-bind-address: %w", err)
		}
		g.Go(func() error { return serve(ctx, listener, m.handler()) })
	}
	if m.secure != "" {
		listener, err := m.listenSecurely(ctx)
		if err != nil {
			return fmt.Errorf("flag --metrics-secure-bind-address: %w", err)
		}
		g.Go(func() error { return serve(ctx, listener, m.api.Authorized(m.metrics())) })
	}
	g.Go(func() error {
		defer cancel()
		return main(ctx)
	})
	return g.Wait()
}

// serve serves until ctx ends.
func serve(ctx context.Context, listener net.Listener, handler http.Handler) error {
	server := &http.Server{Handler: handler, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, ErrorLog: log.New(io.Discard, "", 0)}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve metrics: %w", err)
	}
	return nil
}

func (m *metricsServer) listenSecurely(ctx context.Context) (net.Listener, error) {
	if m.api == nil {
		return nil, errors.New("needs the Kubernetes API, which decides who may read the metrics")
	}
	config, err := metricsTLS(m.certDir, m.log)
	if err != nil {
		return nil, err
	}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", m.secure)
	if err != nil {
		return nil, err
	}
	return tls.NewListener(listener, config), nil
}

// metricsTLS returns the configuration of the HTTPS port. The certificate in dir is read for each connection, so it can be
// renewed, or issued after the daemon has started. Without dir, the certificate is self-signed, as kubelet's is.
func metricsTLS(dir string, log *slog.Logger) (*tls.Config, error) {
	if dir == "" {
		pair, err := selfSignedCertificate()
		return &tls.Config{Certificates: []tls.Certificate{pair}}, err
	}
	sometimes := rate.Sometimes{Interval: time.Minute}
	load := func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"))
		if err != nil {
			sometimes.Do(func() { log.Warn("can't serve the metrics with the certificate in --metrics-cert-dir", "err", err) })
			return nil, err
		}
		return &pair, nil
	}
	return &tls.Config{GetCertificate: load}, nil
}

func selfSignedCertificate() (tls.Certificate, error) {
	host, err := os.Hostname()
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("get the host's name: %w", err)
	}
	certificate, key, err := cert.GenerateSelfSignedCertKey(host, nil, nil)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(certificate, key)
}

// livenessTimeout is how long the parts of a process have to respond. It is shorter than the timeout of the manifests' probe.
const livenessTimeout = 8 * time.Second

// serveLiveness fails if the process is stuck. It also logs why, because the kubelet reports only the status code.
func (m *metricsServer) serveLiveness(w http.ResponseWriter, r *http.Request) {
	live := m.live.Load()
	if live == nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), livenessTimeout)
	defer cancel()
	if err := (*live)(ctx); err != nil && r.Context().Err() == nil {
		if m.log != nil {
			m.log.Error("the daemon has failed its liveness check, and needs a restart", "err", err)
		}
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

// serveReadiness says why the process is not ready. With the parameter verbose it lists the dependencies first, as
// kube-apiserver does.
func (m *metricsServer) serveReadiness(w http.ResponseWriter, r *http.Request) {
	all := m.dependencies.Readiness()
	err := cmp.Or(m.ready(r.Context()), all.Err())
	var list strings.Builder
	for _, s := range all {
		fmt.Fprintln(&list, readinessLine(s))
	}
	for _, u := range m.dependencies.Unchecked() {
		fmt.Fprintf(&list, "[?]%s not checked: %s\n", u.Name, u.Why)
	}
	isVerbose := r.URL.Query().Has("verbose")
	switch {
	case err != nil && isVerbose:
		http.Error(w, fmt.Sprintf("%sreadyz check failed: %v", &list, err), http.StatusServiceUnavailable)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case isVerbose:
		fmt.Fprintf(w, "%sreadyz check passed\n", &list)
	}
}

func readinessLine(s dependency.State) string {
	switch {
	case s.Failing:
		return fmt.Sprintf("[-]%s failed: %s (began %s; last success %s)", s.Name, s.LastError, ago(s.Since), ago(s.LastSuccess))
	case !s.Since.IsZero():
		return fmt.Sprintf("[+]%s retrying: %s (began %s; last success %s)", s.Name, s.LastError, ago(s.Since), ago(s.LastSuccess))
	case s.LastError != "":
		return fmt.Sprintf("[+]%s ok (last success %s; last error %s: %s)", s.Name, ago(s.LastSuccess), ago(s.LastErrorTime), s.LastError)
	}
	return fmt.Sprintf("[+]%s ok (last success %s)", s.Name, ago(s.LastSuccess))
}

func ago(t time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return time.Since(t).Round(time.Second).String() + " ago"
}

// reachDatabases reports to the list until each of a controller's databases has answered once. A standby has no sessions, so
// a rollout could otherwise replace the leader with a version that can't reach them.
func reachDatabases(ctx context.Context, cfg *controller.Config, list *dependency.List) error {
	server := nbdb.Server{Endpoint: cfg.NB, Log: cfg.Log}
	server.PrivateKey, server.Certificate, server.CACert = cfg.PrivateKey, cfg.Certificate, cfg.CACert
	northbound, err := nbdb.New(nbdb.Config{Server: server})
	if err != nil {
		return err
	}
	go reachOnce(ctx, list.Track(dependency.Northbound), northbound.Reach)
	if cfg.SB == "" {
		return nil
	}
	server.Endpoint = cfg.SB
	southbound, err := sbdb.New(sbdb.Config{Server: server, PortKey: "unused", PortValue: "unused"})
	if err != nil {
		return err
	}
	go reachOnce(ctx, list.Track(dependency.Southbound), southbound.Reach)
	return nil
}

func reachOnce(ctx context.Context, use *dependency.Use, reach func(context.Context) error) {
	defer use.Close()
	for {
		err := reach(ctx)
		use.Report(err)
		if err == nil || backoff.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}
