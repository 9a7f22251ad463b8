// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestTimeLeft(t *testing.T) {
	const (
		bound    = `"state":"bound","server":"10.1.192.1"`
		inAnHour = `,"expires":"2026-01-02T04:04:05Z"`
		passed   = `,"expires":"2026-01-02T02:56:58Z"`
	)
	for name, test := range map[string]struct{ vm, dhcp, want string }{
		"before the renewal":  {"", bound + inAnHour + `,"renews":"2026-01-02T03:30:00Z"`, "1h0m0s"},
		"after the renewal":   {"", bound + inAnHour + `,"renews":"2026-01-02T03:00:00Z"`, "1h0m0s+"},
		"older daemon":        {"", bound + inAnHour, "1h0m0s+"},
		"recorded end passed": {"", bound + passed, "unknown"},
		"endless":             {"", bound, "never"},
		"CNI dhcp plugin":     {"", `"state":"bound"`, "unknown"},
		"guest":               {"db", bound + inAnHour, "1h0m0s"},
		"guest not seen":      {"db", `"state":"open"` + inAnHour, "1h0m0s+"},
		"guest, end passed":   {"db", `"state":"open"` + passed, "unknown"},
		"guest, endless":      {"db", bound + `,"renewal":{"identity":"ff"}`, "never"},
		"ADD's, endless":      {"db", `"state":"open","server":"10.1.192.1","renewal":{"identity":"ff"}`, "never"},
		"unseen renewals":     {"db", `"state":"open","server":"10.1.192.1","renewal":{"identity":"ff"},"renews":"2026-01-02T03:00:00Z"`, "unknown"},
		"learned address":     {"db", bound, "unknown"},
	} {
		p := pod("web", "default/lan", `{"default/lan":{"ip_addresses":["10.1.192.9/24"],"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{`+test.dhcp+`}}}`)
		if test.vm != "" {
			p.Labels = map[string]string{"vm.kubevirt.io/name": test.vm}
		}
		if got := timeLeft(Of(p, served, Problems{})[0], now); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestStartWithoutLeaseIsNoLoss(t *testing.T) {
	var byOlderDaemon Problems
	byOlderDaemon.Add(warning("vm", podevent.StartedWithoutLease, "network lan: x", now))
	for dhcp, reported := range map[string]Problems{`"state":"lost","never_leased":true`: {}, `"state":"lost"`: byOlderDaemon} {
		p := pod("vm", "default/lan", `{"default/lan":{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{`+dhcp+`}}}`)
		a := Of(p, served, reported)[0]
		if a.Lease != LeasePending || len(a.Problems) != 1 || !a.has(podevent.StartedWithoutLease) {
			t.Errorf("%s: lease %s with %v, want pending with %s", dhcp, a.Lease, a.Problems, podevent.StartedWithoutLease)
		}
	}
}

// TestLearnedAddressHasNoServer has entries that name a server. That of a learned address is left from the lease before it.
func TestLearnedAddressHasNoServer(t *testing.T) {
	for dhcp, want := range map[string]string{
		`"state":"bound"`: "",
		`"state":"bound","renewal":{"identity":"ff"}`:      "10.1.192.1",
		`"state":"bound","expires":"2026-01-02T04:04:05Z"`: "10.1.192.1",
	} {
		p := pod("vm", "default/lan", `{"default/lan":{"ip_addresses":["10.1.192.9/24"],"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{"server":"10.1.192.1",`+dhcp+`}}}`)
		p.Labels = map[string]string{"vm.kubevirt.io/name": "db"}
		if got := Of(p, served, Problems{})[0].Server; got != want {
			t.Errorf("%s: got the server %q, want %q", dhcp, got, want)
		}
	}
}

func TestTimeLeftOfOverdueLease(t *testing.T) {
	a := Attachment{Expiry: "exact", Expires: now, Problems: []Problem{{Reason: podevent.DHCPLeaseOverdue}}}
	if got := timeLeft(a, now); got != "overdue" {
		t.Errorf("got %q, want overdue", got)
	}
}

func TestChosenAddressIsNotCalledLeased(t *testing.T) {
	const bound = `"state":"bound","server":"10.1.192.1"`
	for name, test := range map[string]struct{ vm, dhcp, want string }{
		"learned address":      {"db", bound, "unknown"},
		"guest":                {"db", bound + `,"expires":"2026-01-02T04:04:05Z"`, "bound"},
		"guest, end passed":    {"db", bound + `,"expires":"2026-01-02T02:56:58Z"`, "bound"},
		"guest, endless":       {"db", bound + `,"renewal":{"identity":"ff"}`, "bound"},
		"pod with dhcp plugin": {"", `"state":"bound"`, "bound"},
	} {
		p := pod("web", "default/lan", `{"default/lan":{"ip_addresses":["10.1.192.9/24"],"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{`+test.dhcp+`}}}`)
		if test.vm != "" {
			p.Labels = map[string]string{"vm.kubevirt.io/name": test.vm}
		}
		const leaseColumn = 6
		a := Of(p, served, Problems{})[0].At(now)
		if got := (&table{now: now.UTC}).row(a)[leaseColumn]; got != test.want || a.Lease != "bound" {
			t.Errorf("%s: got %q in the table and %q in JSON, want %q and bound", name, got, a.Lease, test.want)
		}
	}
}
