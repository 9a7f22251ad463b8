// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditing

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
)

func TestReportClaimsNoMoreThanWasSeen(t *testing.T) {
	began, found := time.Now(), []string{"foreign_mac"}
	for name, c := range map[string]struct {
		age       time.Duration
		earlier   []string
		isSampled bool
		want      audit.Report
	}{
		"just begun":             {time.Second, nil, true, audit.Report{}},
		"observed":               {time.Minute, nil, true, audit.Report{Observed: true}},
		"without a sampler":      {time.Minute, nil, false, audit.Report{}},
		"after a restart":        {time.Minute, found, true, audit.Report{WouldDrop: found, Observed: true}},
		"long after the restart": {2 * time.Hour, found, true, audit.Report{Observed: true}},
	} {
		p := &port{learner: &learner{began: began, earlier: audit.Report{WouldDrop: slices.Clone(c.earlier)}}}
		if got := p.wantedReport(began.Add(c.age), nil, c.isSampled); !got.EqualButForDetails(&c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

var midnight = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// watchedPort returns a port whose entry was last written a minute after midnight.
func watchedPort() *port {
	p := &port{learner: &learner{began: midnight}}
	p.wantedReport(midnight, nil, true)
	p.entry = audit.State{Grant: &audit.Grant{}, Report: p.wantedReport(midnight.Add(time.Minute), nil, true)}
	return p
}

func TestIdlePortWritesOnlyForMigration(t *testing.T) {
	p := watchedPort()
	later := p.wantedReport(midnight.AddDate(0, 1, 0), nil, true)
	if p.isWorthWrite(later) {
		t.Errorf("a month without news causes a write: %+v", later)
	}
	p.entry.Grant.Departing = true
	if !p.isWorthWrite(later) {
		t.Error("the target doesn't learn that the port was watched until now")
	}
}

func TestGapBeginsAtCheckpoint(t *testing.T) {
	file := filepath.Join(t.TempDir(), "checkpoints")
	c := readCheckpoints(file)
	c.set("port", midnight.Add(9*time.Hour))
	if err := c.write(func(string) bool { return true }); err != nil {
		t.Fatal(err)
	}
	restart := midnight.Add(10 * time.Hour)
	watched := func() time.Duration {
		return interrupted(watchedPort().entry.Report.Watch, readCheckpoints(file).get("port")).Continue(restart).Length(restart).Round(time.Minute)
	}
	if got := watched(); got != 9*time.Hour {
		t.Errorf("with the checkpoint, the port was watched for %v", got)
	}
	if err := os.Truncate(file, 5); err != nil {
		t.Fatal(err)
	}
	if got := watched(); got != time.Minute {
		t.Errorf("after a power failure, the port was watched for %v", got)
	}
}

func TestManyGapsKeepTheLongest(t *testing.T) {
	p := watchedPort()
	now := midnight
	for _, length := range []time.Duration{time.Hour, time.Minute, time.Minute, time.Minute, time.Minute, time.Minute} {
		now = now.Add(2 * time.Hour)
		p.wantedReport(now, nil, true)
		if blind := p.wantedReport(now.Add(time.Second), nil, false); blind.Observed {
			t.Fatal("a port that isn't sampled counts as observed")
		}
		p.wantedReport(now.Add(length), nil, true)
	}
	if w := p.learner.watch; w.GapCount != 6 || len(w.Gaps) != 4 || w.Gaps[0].Length() < time.Hour || w.MissedSeconds/60 != 65 {
		t.Errorf("got %+v", w)
	}
}

func TestGrantAfterArrivalIsInheritedOnce(t *testing.T) {
	source := *watchedPort().entry.Report
	source.WouldDrop = []string{"forwarded"}
	p := &port{entry: audit.State{Grant: &audit.Grant{Source: source}}}
	p.inherit()
	if len(p.inherited.WouldDrop) != 1 || p.inherited.Watch.Paused != audit.Migration {
		t.Errorf("the target has inherited %+v", p.inherited)
	}
	restarted := &port{entry: audit.State{Grant: p.entry.Grant, Report: watchedPort().entry.Report}}
	restarted.inherit()
	if len(restarted.inherited.WouldDrop) > 0 {
		t.Error("the target's next daemon reopens a closed finding")
	}
}

func TestAuditRestartsOnce(t *testing.T) {
	p := watchedPort()
	p.restartAt = midnight.Add(2 * time.Hour)
	for hour := 1; hour <= 3; hour++ {
		now := midnight.Add(time.Duration(hour) * time.Hour)
		isRestarted := p.restartWatch(now)
		if report := p.wantedReport(now, nil, true); isRestarted != (hour == 2) || report.Observed == isRestarted {
			t.Errorf("hour %d: restarted %t, with %+v", hour, isRestarted, report)
		}
	}
}
