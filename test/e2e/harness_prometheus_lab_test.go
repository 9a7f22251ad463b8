//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/google/renameio/v2"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// monitoredWorld is a world in which a real Prometheus scrapes two daemons.
type monitoredWorld struct {
	*world
	dir string
	// These are the addresses of Prometheus and of its targets.
	prometheus, controller, node string
}

// monitoringPorts counts the ports that are taken. The controllers and Prometheus servers of all tests share a network namespace.
var monitoringPorts atomic.Int32

func nextMonitoringAddress() string { return fmt.Sprint("127.0.0.1:", 9700+monitoringPorts.Add(1)) }

// prometheusConfig gives the targets the labels that scrape configurations often add.
const prometheusConfig = `
global: {scrape_interval: 3s, evaluation_interval: 2s}
rule_files: [alerts.yaml]
scrape_configs:
- job_name: daemons
  file_sd_configs: [{files: [targets.json], refresh_interval: 5s}]
  relabel_configs:
  - {target_label: node, replacement: of-the-target}
  - {target_label: namespace, replacement: ovn-dhcp-ipam}
`

func newMonitoredWorld(t *testing.T, o site.Options) *monitoredWorld {
	t.Helper()
	w := &monitoredWorld{dir: t.TempDir(), prometheus: nextMonitoringAddress(), controller: nextMonitoringAddress()}
	o.NodeArgs = slices.Concat(o.NodeArgs, metricsArgs)
	o.ControllerArgs = []string{"--metrics-bind-address", w.controller}
	w.world = newWorld(t, o)
	w.node = w.forwardNodeMetrics(0)
	w.watchTargets(w.controller, w.node)
	return w
}

// watchTargets starts Prometheus with the shipped alerts for two daemons.
func (w *monitoredWorld) watchTargets(first, second string) {
	w.t.Helper()
	rules, err := os.ReadFile("../../deploy/monitoring/alerts.yaml")
	w.must(err)
	w.writeConfig("alerts.yaml", shortenWaits(string(rules)))
	w.writeConfig("prometheus.yaml", prometheusConfig)
	w.setTargets(first, second)
	w.startPrometheus()
}

// startPrometheus runs Prometheus with the world's prometheus.yaml, and waits until it has scraped both daemons.
func (w *monitoredWorld) startPrometheus() {
	t := w.t
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "prometheus", "--web.listen-address", w.prometheus,
		"--config.file", filepath.Join(w.dir, "prometheus.yaml"), "--storage.tsdb.path", filepath.Join(w.dir, "data"))
	process, err := lab.StartProcess(cmd, filepath.Join(w.dir, "prometheus.log"))
	w.must(err)
	t.Cleanup(func() {
		<-process.Ended
		if t.Failed() {
			t.Log(process.Failure())
		}
	})
	w.waitForSeries("sum(up) == 2")
}

// shortenWaits makes the rules on findings and dependencies wait for seconds instead of minutes. TestEveryFindingHasAnAlert checks the real times.
func shortenWaits(file string) string {
	rules := strings.SplitAfter(file, "- alert:")
	for i, rule := range rules {
		if strings.HasPrefix(rule, " OVNDHCPDependencyFailing") {
			rules[i] = strings.NewReplacer("4m", "8s", "1m", "2s").Replace(rule)
		}
		if strings.Contains(rule, "ovn_dhcp_ipam_findings") {
			rules[i] = regexp.MustCompile(`(for: \d+)m`).ReplaceAllString(rule, "${1}s")
		}
	}
	return strings.Join(rules, "")
}

// forwardNodeMetrics returns an address outside of the node's network namespace that leads to its daemon's metrics.
func (w *monitoredWorld) forwardNodeMetrics(node int) string {
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = ns.WithNetNSPath(w.Lab.Nodes[node].Netns(), func(ns.NetNS) (err error) {
			conn, err = new(net.Dialer).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: metricsAddress})
	proxy.Transport = &http.Transport{DialContext: dial, DisableKeepAlives: true}
	proxy.ErrorHandler = func(to http.ResponseWriter, _ *http.Request, _ error) { to.WriteHeader(http.StatusBadGateway) }
	server := httptest.NewServer(proxy)
	w.t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func (w *monitoredWorld) writeConfig(name, text string) {
	w.t.Helper()
	w.must(renameio.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o644))
}

func (w *monitoredWorld) setTargets(addresses ...string) {
	w.t.Helper()
	w.writeConfig("targets.json", `[{"targets": ["`+strings.Join(addresses, `", "`)+`"]}]`)
}

// askPrometheus decodes the data of an answer of Prometheus' API.
func (w *monitoredWorld) askPrometheus(path string, data any) error {
	client := http.Client{Timeout: waitTimeout}
	response, err := client.Get("http://" + w.prometheus + "/api/v1/" + path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(&struct{ Data any }{data})
}

func (w *monitoredWorld) query(expression string) ([]any, error) {
	var data struct{ Result []any }
	err := w.askPrometheus("query?query="+url.QueryEscape(expression), &data)
	return data.Result, err
}

func (w *monitoredWorld) waitForSeries(expression string) {
	w.t.Helper()
	poll.Eventually(w.t, func() error {
		series, err := w.query(expression)
		if err == nil && len(series) == 0 {
			return fmt.Errorf("%s has no result", expression)
		}
		return err
	})
}

// assertNever checks that no series has matched a selector since Prometheus has started.
func (w *monitoredWorld) assertNever(selector string) {
	w.t.Helper()
	series, err := w.query("last_over_time(" + selector + "[1h])")
	w.must(err)
	if len(series) > 0 {
		w.t.Errorf("%s has had the series %v", selector, series)
	}
}

// waitForAlerts waits until exactly these alerts fire, each given as "severity name: summary", and no other is pending. It ignores
// the alerts on speed, since the machine may be busy.
func (w *monitoredWorld) waitForAlerts(want ...string) {
	w.t.Helper()
	defer w.logHistoryOfFailure()
	slices.Sort(want)
	poll.Eventually(w.t, func() error {
		var data struct {
			Alerts []struct {
				State               string
				Labels, Annotations map[string]string
			}
		}
		if err := w.askPrometheus("alerts", &data); err != nil {
			return err
		}
		var got []string
		for _, a := range data.Alerts {
			line := fmt.Sprintf("%s %s %s: %s", a.State, a.Labels["severity"], a.Labels["alertname"], a.Annotations["summary"])
			if !strings.HasSuffix(a.Labels["alertname"], "Slow") {
				got = append(got, strings.TrimPrefix(line, "firing "))
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("the alerts are %q, want %q", got, want)
		}
		return nil
	})
}

// logHistoryOfFailure logs from when to when each alert and finding has existed, if the test has failed.
func (w *monitoredWorld) logHistoryOfFailure() {
	if !w.t.Failed() {
		return
	}
	var data struct {
		Result []struct {
			Metric map[string]string
			Values [][2]any
		}
	}
	const history = `{__name__=~"ALERTS|ovn_dhcp_ipam_findings"}[1h]`
	if err := w.askPrometheus("query?query="+url.QueryEscape(history), &data); err != nil {
		w.t.Log(err)
		return
	}
	timeOf := func(sample [2]any) string {
		seconds, _ := sample[0].(float64)
		return time.Unix(int64(seconds), 0).Format(time.TimeOnly)
	}
	for _, series := range data.Result {
		w.t.Logf("%s to %s: %v", timeOf(series.Values[0]), timeOf(series.Values[len(series.Values)-1]), series.Metric)
	}
}
