// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func allObservers() (names []string) {
	for _, name := range observer.All() {
		names = append(names, string(name))
	}
	return names
}

func (s *simulation) restartWithout(observers ...string) {
	s.stopDaemon()
	s.disabledObservers = observers
	s.startDaemon()
}

func (s *simulation) annotationOf(w *simWorkload) string {
	return s.podOf(w).Annotations[podnet.Annotation]
}

// TestObserversCanBeTurnedOffAndOn restarts the daemon during an outage. No verdict may outlive the observer that has found it.
func TestObserversCanBeTurnedOffAndOn(t *testing.T) {
	simulate(t, 3, usualNoise, func(s *simulation) {
		w := s.addPod()
		time.Sleep(time.Minute)
		s.node.Drop(func(simnet.Frame) bool { return true })
		s.within(promisedVerdict, "the outage", func() bool { return s.isCutOff(w) })

		s.restartWithout(allObservers()...)
		s.within(time.Minute, "the list of disabled observers", func() bool {
			return slices.Equal(observer.DisabledIn(s.annotationOf(w))[simNADKey], observer.All().ForEntry())
		})
		if s.hasProblem(w) || sitereport.ReportIn(s.annotationOf(w), simNADKey).Verdict != sitereport.Unknown {
			s.t.Errorf("the entry still has a result of the probes: %s", s.annotationOf(w))
		}

		s.restartWithout()
		s.within(time.Minute, "the removal of that list", func() bool { return len(observer.DisabledIn(s.annotationOf(w))) == 0 })
	})
}

func TestIdleNodeWithoutObserversIsSilent(t *testing.T) {
	simulate(t, 3, simnet.Noise{}, func(s *simulation) {
		s.restartWithout(allObservers()...)
		w := s.addPod()
		time.Sleep(2 * time.Minute)
		s.node.TakeFrames()
		writes := len(s.api.Versions(w.record.Pod))
		time.Sleep(10 * time.Minute)
		if sent := slices.DeleteFunc(s.node.TakeFrames(), func(f simnet.Frame) bool { return !f.IsOutgoing }); len(sent) > 0 {
			s.t.Errorf("the node has sent %d frames", len(sent))
		}
		if more := len(s.api.Versions(w.record.Pod)) - writes; more > 0 {
			s.t.Errorf("the node has written the pod %d times", more)
		}
	})
}

// TestNoPortIsOpenWithoutAudit relies on the controller, which opens a port only while its entry has both a grant and a report.
func TestNoPortIsOpenWithoutAudit(t *testing.T) {
	simulate(t, 3, usualNoise, func(s *simulation) {
		isOpen := func(w *simWorkload) bool { return audit.Read(s.annotationOf(w))[simNADKey].IsActive() }
		audited := s.addImportedGuest(s.NewAddr(), s.Gateway.Addr(), true)
		s.within(time.Minute, "audit mode", func() bool { return isOpen(audited) })

		s.restartWithout(string(observer.Audit))
		later := s.addImportedGuest(s.NewAddr(), s.Gateway.Addr(), true)
		s.within(10*time.Second, "the end of audit mode", func() bool { return !isOpen(audited) })
		time.Sleep(5 * time.Minute)
		hasReport := func(pod *corev1.Pod) bool {
			return audit.Read(pod.Annotations[podnet.Annotation])[simNADKey].IsActive()
		}
		if isOpen(audited) || slices.ContainsFunc(s.api.Versions(later.record.Pod), hasReport) {
			s.t.Error("a port has been opened while the observer audit was turned off")
		}

		s.restartWithout(string(observer.Drops))
		s.within(time.Minute, "audit mode without the observer drops", func() bool { return isOpen(audited) && isOpen(later) })
	})
}

func TestUnknownObserverIsAnError(t *testing.T) {
	cfg := testConfig(t.TempDir(), simNodeName, simnet.NewAPI(0, simnet.Noise{}), slog.New(slog.DiscardHandler))
	cfg.DisabledObservers = []string{"drops", "probes"}
	_, err := New(cfg)
	if err == nil || !strings.Contains(err.Error(), `"probes"`) || !strings.Contains(err.Error(), observer.All().String()) {
		t.Errorf("got the error %v, want one with the wrong name and the valid ones", err)
	}
}
