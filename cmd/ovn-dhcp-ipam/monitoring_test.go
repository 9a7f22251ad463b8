// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

const monitoring = "../../deploy/monitoring/"

// described is what the registry says about a metric.
type described struct{ help, labels string }

// description matches the text of a prometheus.Desc.
var description = regexp.MustCompile(`^Desc\{fqName: "(\w+)", help: "(.*)", unit: "\w*", constLabels: \{(.*)\}, variableLabels: \{(.*)\}\}$`)

// ourMetrics returns the metrics of node daemon and controller, by name.
func ourMetrics(t *testing.T) map[string]described {
	t.Helper()
	dir := t.TempDir()
	_, m, err := newStandalone([]string{
		"--objects", dir, "--state-dir", filepath.Join(dir, "state"), "--cluster-id", "test", "--node-name", "test", "--sb", "unix:/none", "--log-level", "error",
	})
	if err != nil {
		t.Fatal(err)
	}
	all := make(chan *prometheus.Desc)
	go func() {
		m.registry.Describe(all)
		close(all)
	}()
	metrics := map[string]described{}
	for desc := range all {
		parts := description.FindStringSubmatch(desc.String())
		if parts == nil {
			t.Fatalf("%s is not as expected", desc)
		}
		if !strings.HasPrefix(parts[1], "ovn_dhcp_ipam_") {
			continue
		}
		var labels []string
		if name, _, ok := strings.Cut(parts[3], "="); ok {
			labels = append(labels, name)
		}
		if parts[4] != "" {
			labels = append(labels, strings.Split(parts[4], ",")...)
		}
		metrics[parts[1]] = described{parts[2], strings.Join(labels, ", ")}
	}
	return metrics
}

// TestMetrics checks that the dashboard and the alerts use only metrics that exist.
func TestMetrics(t *testing.T) {
	metrics := ourMetrics(t)
	for _, file := range []string{"alerts.yaml", "alerts_test.yaml", "dashboard.json"} {
		used := regexp.MustCompile(`ovn_dhcp_ipam_\w+`).FindAllString(read(t, monitoring+file), -1)
		if len(used) == 0 {
			t.Errorf("%s uses no metric", file)
		}
		for _, name := range used {
			of := regexp.MustCompile(`_(bucket|count|sum)$`).ReplaceAllString(name, "")
			if _, ok := metrics[of]; !ok {
				t.Errorf("%s: there is no metric %s", file, name)
			}
		}
	}
}

// TestAlerts checks that each alert links to its section in the runbook. TestPromtool checks that the rules work.
func TestAlerts(t *testing.T) {
	rules, runbook := read(t, monitoring+"alerts.yaml"), read(t, "../../docs/operations/monitoring.md")
	alerts := regexp.MustCompile(`(?s)- alert: (\w+)\n.*?runbook_url: (\S+)\n`).FindAllStringSubmatch(rules, -1)
	if n := strings.Count(rules, "- alert:"); n == 0 || n != len(alerts) {
		t.Errorf("%d of %d alerts have a runbook", len(alerts), n)
	}
	for _, a := range alerts {
		if want := "https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#" + strings.ToLower(a[1]); a[2] != want {
			t.Errorf("the runbook of %s is %s, want %s", a[1], a[2], want)
		}
		if !strings.Contains(runbook, "\n### "+a[1]+"\n") {
			t.Errorf("docs/operations/monitoring.md has no heading %s", a[1])
		}
	}
}

// TestLogLevel checks that callers on the same machine, and no others, can change the log's level.
func TestLogLevel(t *testing.T) {
	flags := newFlags("test", "")
	m := flags.addMetrics()
	put := func(from, level string) int {
		r := httptest.NewRequest(http.MethodPut, "/log-level", strings.NewReader(level))
		r.RemoteAddr = from
		w := httptest.NewRecorder()
		m.handler().ServeHTTP(w, r)
		return w.Code
	}
	for _, c := range []struct {
		from, level, want string
		code              int
	}{
		{"192.0.2.1:4000", "debug", "INFO", http.StatusForbidden},
		{"127.0.0.1:4000", "loud", "INFO", http.StatusBadRequest},
		{"127.0.0.1:4000", "debug", "DEBUG", http.StatusOK},
		{"[::1]:4000", "warn", "WARN", http.StatusOK},
	} {
		if code := put(c.from, c.level); code != c.code || flags.level.Level().String() != c.want {
			t.Errorf("%q from %s: status %d and level %v, want %d and %s", c.level, c.from, code, flags.level.Level(), c.code, c.want)
		}
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
