// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestStoredLease checks when the next pod of a virtual machine is told of its lease, by a controller
// that has never seen the first pod.
func TestStoredLease(t *testing.T) {
	const (
		addr    = "192.0.2.5/24"
		anHour  = `"expires":"2000-01-01T01:00:00Z",` // from the start of a synctest
		answers = anHour + `"answer":{"lease_time":900},`
	)
	running := func(status string) string {
		return strings.Replace(fixture.VM("p1", mac1, addr, podnet.StateBound), `"state"`, status+`"state"`, 1)
	}
	for name, tt := range map[string]struct {
		pod string
		// before and after are objects that change before and after the machine stops.
		before, after string
		wait          time.Duration
		namespace     string // of the next pod, if it is another
		want          bool
	}{
		"guest's own":           {pod: running(anHour), want: true},
		"without end":           {pod: running(""), wait: 1000 * time.Hour, want: true},
		"never released":        {pod: running(answers + `"release":"never",`), want: true},
		"renewed":               {pod: running(anHour), before: running(`"expires":"2000-01-01T03:00:00Z",`), wait: 2 * time.Hour, want: true},
		"released by the node":  {pod: running(answers)},
		"expired":               {pod: running(anHour), wait: time.Hour},
		"lost":                  {pod: running(anHour), before: fixture.VM("p1", mac1, "", podnet.StateLost)},
		"chosen by the guest":   {pod: running(""), before: fixture.LearningNAD},
		"of a plain pod":        {pod: strings.Replace(running(anHour), "vm.kubevirt.io/name", "app", 1)},
		"given to another pod":  {pod: running(anHour), after: fixture.Pod("p3", "0a:00:00:00:00:03", addr)},
		"on another VLAN":       {pod: running(anHour), after: strings.Replace(fixture.NAD, `"topology"`, `"vlanID":7,"topology"`, 1)},
		"on another topology":   {pod: running(anHour), after: strings.Replace(overlayNAD, `"vlanID":7,`, "", 1)},
		"for another namespace": {pod: running(anHour), namespace: "other"},
	} {
		t.Run(name, func(t *testing.T) {
			var written []string
			teller(&written, func(*bench) error { return nil }).run(t, func(b *bench) {
				synctest.Wait()
				b.m.set(t, tt.before)
				synctest.Wait()
				b.stop()
				b.m.remove(object.KindPod, "ns/p1")
				b.start()
				b.m.set(t, tt.after)
				time.Sleep(tt.wait + time.Minute)
				if got, want := strings.Contains(b.db.String(), "ovn-dhcp-ipam/lease"), tt.want || tt.namespace != ""; got != want {
					t.Errorf("a lease is stored: %v, want %v", got, want)
				}
				next := fixture.VM("p2", mac1, "", "")
				if tt.namespace != "" {
					next = strings.Replace(next, "namespace: ns", "namespace: "+tt.namespace, 1)
				}
				b.m.set(t, next)
				synctest.Wait()
				told := len(written) == 1 && strings.Contains(written[0], `"stored_lease":{"address":"`+addr+`","gateway":"192.0.2.254"`)
				if told != tt.want || len(written) > 1 {
					t.Errorf("written %v, want the lease: %v", written, tt.want)
				}
				if !strings.Contains(b.db.String(), "_p2\n") {
					t.Errorf("the next pod has no port:\n%s", b.db)
				}
			}, fixture.NAD, tt.pod)
		})
	}
}

func TestStoredLeaseGoesWithItsNetwork(t *testing.T) {
	teller(new([]string), func(*bench) error { return nil }).run(t, func(b *bench) {
		synctest.Wait()
		b.m.remove(object.KindPod, "ns/p1")
		b.m.remove(object.KindNAD, "ns/net")
		time.Sleep(time.Minute)
		if left := b.db.String(); left != "" {
			t.Errorf("rows are left:\n%s", left)
		}
	}, fixture.NAD, fixture.VM("p1", mac1, "192.0.2.5/24", podnet.StateBound))
}

// TestStoredIdentity checks that a VM's next pod is told the guest's identity, unless that is another client's.
func TestStoredIdentity(t *testing.T) {
	rival := strings.Replace(fixture.VM("p3", "0a:00:00:00:00:03", "192.0.2.6/24", podnet.StateBound), `"state"`, `"client_id":"ff01","state"`, 1)
	rival = strings.Replace(rival, "vm.kubevirt.io/name", "app", 1)
	for identity, want := range map[string]bool{
		"3d02ff023c0141ff": true,
		"3d0701" + strings.ReplaceAll(mac1, ":", "") + "ff": true,
		"3d02ff01ff":           false,
		"3d07010a0000000009ff": false,
	} {
		var written []string
		first := strings.Replace(fixture.VM("p1", mac1, "192.0.2.5/24", podnet.StateBound), `"state"`, `"renewal":{"identity":"`+identity+`"},"state"`, 1)
		teller(&written, func(*bench) error { return nil }).run(t, func(b *bench) {
			synctest.Wait()
			b.m.remove(object.KindPod, "ns/p1")
			b.m.set(t, rival)
			time.Sleep(time.Minute)
			b.m.set(t, fixture.VM("p2", mac1, "", ""))
			synctest.Wait()
			if all := strings.Join(written, ""); !strings.Contains(all, "stored_lease") || strings.Contains(all, identity) != want {
				t.Errorf("written %v, want a stored lease, with identity %s: %v", written, identity, want)
			}
		}, fixture.NAD, first)
	}
}
