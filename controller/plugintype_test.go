// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestNADOfAnotherTypeIsReported(t *testing.T) {
	for _, c := range []struct{ ours, written string }{
		{plugintype.OVNKubernetes, "ovn-dhcp-ipam"},
		{plugintype.Beside, plugintype.OVNKubernetes},
		{plugintype.Beside, "ovn-dhcp-ipam"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, _ := (&sharedDatabase{}).control(t, c.ours, edited(fixture.NAD, DefaultPluginType, c.written))
			if got := m.reported(); !strings.Contains(got, podevent.WrongPluginType) || !strings.Contains(got, `change the NAD's type to "`+c.ours) {
				t.Errorf("%+v: problems = %q, want the advice to change the type", c, got)
			}
			m.set(t, edited(fixture.NAD, DefaultPluginType, c.ours))
			synctest.Wait()
			if got := m.reported(); got != "" {
				t.Errorf("%+v: problems after the change: %s", c, got)
			}
		})
	}
}

func TestDefaultTypeServesBothTypes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		red := networkObjects(DefaultPluginType, "red", "lan")
		blue := edited(networkObjects(DefaultPluginType, "blue", "lan"), mac1, mac2, "192.0.2.7", "192.0.2.8")
		alike := &sharedDatabase{}
		alike.control(t, DefaultPluginType, red, blue)
		db := &sharedDatabase{}
		m, _ := db.control(t, DefaultPluginType, red, edited(blue, DefaultPluginType, plugintype.Beside))
		db.wantRows(t, "with a NAD of each type", alike.String())

		before := db.Transactions()
		m.set(t, edited(red, DefaultPluginType, plugintype.Beside))
		settle()
		if got := db.Transactions() - before; got > 0 || m.reported() != "" {
			t.Errorf("%d transactions for a change of the type; problems: %s", got, m.reported())
		}
		m.set(t, edited(red, DefaultPluginType, "ovn-dchp"))
		settle()
		if !strings.Contains(db.String(), "ns.red_ns_red") {
			t.Errorf("a misspelled type has removed the port:\n%s", db)
		}
	})
}

func TestControllerOfTheWrittenTypeGetsTheNetwork(t *testing.T) {
	for _, order := range [][]string{{plugintype.Beside, DefaultPluginType}, {DefaultPluginType, plugintype.Beside}} {
		synctest.Test(t, func(t *testing.T) {
			red := networkObjects(plugintype.Beside, "red", "red")
			alone := &sharedDatabase{}
			alone.control(t, plugintype.Beside, red)
			db := &sharedDatabase{}
			first, _ := db.control(t, order[0], red)
			second, _ := db.control(t, order[1], red)
			db.wantRows(t, "when "+order[0]+" starts first", alone.String())
			if got := first.reported() + second.reported(); got != "" {
				t.Errorf("problems when %s starts first: %s", order[0], got)
			}
			for _, plugin := range []string{DefaultPluginType, plugintype.Beside} {
				first.set(t, networkObjects(plugin, "red", "red"))
				second.set(t, networkObjects(plugin, "red", "red"))
				settle()
				rows := strings.Count(db.String(), nbrows.PluginKey+` = "`+plugin+`"`)
				if got := first.reported() + second.reported(); rows != 2 || got != "" {
					t.Errorf("%d rows have moved to %s, want switch and port; problems: %s", rows, plugin, got)
				}
			}
		})
	}
}

// slowPlanner lets a second pass between a controller's verdict on a network and its comparison of the switch.
type slowPlanner struct{ *sharedDatabase }

func (db slowPlanner) Rows(key string, want nbdb.Rows) nbdb.Rows {
	if len(want.Switches) > 0 {
		time.Sleep(time.Second)
	}
	return db.sharedDatabase.Rows(key, want)
}

func TestNetworkIsTakenDuringRoundOfItsHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &sharedDatabase{}
		before, after := networkObjects(DefaultPluginType, "red", "red"), networkObjects(plugintype.Beside, "red", "red")
		holder, _ := db.controlThrough(t, slowPlanner{db}, DefaultPluginType, before)
		successor, _ := db.control(t, plugintype.Beside, before)
		holder.set(t, after)
		synctest.Wait()
		successor.set(t, after)
		synctest.Wait()
		taken := db.Transactions()
		settle()
		if rows := strings.Count(db.String(), nbrows.PluginKey+` = "`+plugintype.Beside+`"`); rows != 2 || successor.reported() != "" {
			t.Errorf("%d rows name the new type, want switch and port; problems: %s", rows, successor.reported())
		}
		if got := db.Transactions() - taken; got > 0 {
			t.Errorf("%d transactions after the network had changed hands", got)
		}
	})
}

func TestNADOfSecondInstallationIsNotReported(t *testing.T) {
	forPluginPairs(t, func(t *testing.T, db *sharedDatabase, first, second string) {
		served := networkObjects(second, "blue", "blue")
		rejected := edited(networkObjects(second, "red", "red"), `"topology"`, `"mtu": 1, "topology"`)
		m, _ := db.control(t, first, served, rejected)
		db.control(t, second, served, rejected)
		if got := m.reported(); got != "" {
			t.Errorf("problems once the second installation runs: %s", got)
		}
	})
}

func TestNADOfOVNKubernetesIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &sharedDatabase{}
		withoutDHCP := edited(fixture.NAD, "name: net}", "name: static}", `"net"`, `"static"`, `"dhcp"`, `""`)
		generated := edited(fixture.NAD, "name: net}", "name: udn, ownerReferences: [{kind: ClusterUserDefinedNetwork, name: udn, controller: true}]}", `"net"`, `"udn"`)
		m, _ := db.control(t, plugintype.Beside, withoutDHCP, generated)
		m.set(t, fixture.NAD)
		synctest.Wait()
		if got := m.reported(); got != "" {
			t.Errorf("problems before OVN-Kubernetes has had time: %s", got)
		}
		theirs := nbdb.Switch{Name: podnet.SwitchName("net"), ExternalIDs: map[string]string{nbdb.NetworkKey: "net"}}
		theirs.Owner = "theirs" // The fake creates only rows that have an owner.
		change, err := nbdb.Diff(theirs.Owner, nbdb.Rows{}, nbdb.Rows{Switches: []nbdb.Switch{theirs}})
		disown := func(rows *nbdb.Rows) { rows.Switches[0].Owner = "" }
		if err := errors.Join(err, db.Apply(t.Context(), change), db.Edit(disown)); err != nil {
			t.Fatal(err)
		}
		settle()
		if got := m.reported(); got != "" {
			t.Errorf("problems although the switch exists: %s", got)
		}
	})
}
