// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestStatusDoubtsDropsWithoutController(t *testing.T) {
	vm := launcherText("vm", troubledEntry("lan", problemText("PortSecurityDropped"), ""))
	for ready, want := range map[string]string{"True": `address +PortSecurityDropped\n`, "False": `unknown +risk:ControllerNotReady, risk:PortSecurityDropped\n`} {
		objects := append(workingCluster(), vm)
		const controller = 1
		objects[controller] = strings.Replace(objects[controller], "True", ready, 1)
		out, _ := runMain(t, strings.Fields("status pod/vm"+serveHandler(t, objectHandler(t, objects...))))
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("with a controller whose readiness is %s, want %s:\n%s", ready, want, out)
		}
	}
}

// quietDirectory has one pod that never changes. Its controller counts as stopped while it has a socket, since that doesn't exist.
type quietDirectory struct {
	rounds
	directorySource
	socket atomic.Value
}

func (d *quietDirectory) ControllerSocket(string) string { return d.socket.Load().(string) }

func (d *quietDirectory) FollowPods(ctx context.Context, _, _ string, begin func(), changed func(*corev1.Pod)) error {
	begin()
	entry := "{" + troubledEntry("lan", "", "") + "}"
	changed(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "web", Annotations: map[string]string{podnet.Annotation: entry}}, Spec: corev1.PodSpec{NodeName: "node1"}})
	<-ctx.Done()
	return ctx.Err()
}

func (*quietDirectory) FileProblems() []string         { return nil }
func (*quietDirectory) ObjectProblems(string) []string { return nil }

// portPrinter collects the values of the column PORT.
type portPrinter struct {
	status.Printer
	ports []string
}

func (p *portPrinter) Print(attachments []status.Attachment) error {
	p.ports = append(p.ports, attachments[0].PortSecurity)
	return nil
}

func TestWatchFollowsTheController(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "s")
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		from := &quietDirectory{}
		from.socket.Store("")
		go func() {
			defer cancel()
			time.Sleep(5 * time.Minute)
			for _, socket := range []string{missing, ""} {
				from.socket.Store(socket)
				time.Sleep(time.Minute)
			}
		}()
		var printer portPrinter
		_ = newLister(ctx, from, statusOptions{watch: true}).watch("", "", func(status.Attachment) bool { return true }, &printer)
		if want := []string{"address", "unknown", "address"}; !slices.Equal(printer.ports, want) {
			t.Errorf("got %q, want %q", printer.ports, want)
		}
	})
}

func TestStatusWarnsOfAllFaults(t *testing.T) {
	const faults = 5
	report := &kuberules.Report{}
	for range faults {
		report.Faults = append(report.Faults, []kuberules.Obstacle{{App: "ovn-dhcp-ipam-node"}})
	}
	l := lister{health: &healthReader{found: newHealth()}}
	l.health.found.Kubernetes = report
	if got := l.causesInKubernetes(true); len(got) != faults {
		t.Errorf("got %q, want %d warnings", got, faults)
	}
}
