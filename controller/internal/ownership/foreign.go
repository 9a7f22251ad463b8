// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ownership

import (
	"cmp"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// ForeignNADs follows the DHCP networks of other plugin types, and finds those that nobody serves. OVN-Kubernetes and other
// installations create a network's switch before its first pod, so a missing switch shows that. It is not safe for concurrent use.
type ForeignNADs struct {
	plugin string                 // ours
	nads   map[string]*foreignNAD // by namespace/name
	// needsCheck means that a NAD has changed, or was not served at the last check.
	needsCheck bool
	checkAt    time.Time
}

type foreignNAD struct {
	input.Declaration
	unservedSince time.Time
}

// patience returns how long another controller may take to create the switch. OVN-Kubernetes sets up the cluster's own
// network first when it starts.
func (n *foreignNAD) patience() time.Duration {
	if n.Plugin == plugintype.OVNKubernetes {
		return time.Minute
	}
	return recheckAfter
}

// NewForeignNADs returns the ForeignNADs for the controller of a plugin type.
func NewForeignNADs(pluginType string) *ForeignNADs {
	return &ForeignNADs{plugin: pluginType, nads: map[string]*foreignNAD{}}
}

// SetNAD is like that of a Tracker. It leaves out the NADs of user-defined networks: their type can't be edited, and
// OVN-Kubernetes may create their switches only in the zones that have pods on them.
func (f *ForeignNADs) SetNAD(name string, now input.NADInfo) {
	old := f.nads[name]
	isForeign := now.DHCP && now.Plugin != f.plugin && !now.Ours && !now.Generated
	switch {
	case isForeign && (old == nil || old.Declaration != now.Declaration):
		f.nads[name] = &foreignNAD{Declaration: now.Declaration}
	case !isForeign && old != nil:
		delete(f.nads, name)
	default:
		return
	}
	f.needsCheck = true
	f.checkAt = time.Time{}
}

// NextCheck returns when Check has something to do; ok is false if it has not.
func (f *ForeignNADs) NextCheck() (at time.Time, ok bool) { return f.checkAt, f.needsCheck }

// Check returns a problem for each NAD that nobody serves, if a check is due.
func (f *ForeignNADs) Check(now time.Time, db Database) (problems []problem.Problem, checked bool) {
	if !f.needsCheck || now.Before(f.checkAt) {
		return nil, false
	}
	f.needsCheck = false
	f.checkAt = now.Add(recheckAfter)
	installed := f.otherInstallations(db)
	for name, n := range f.nads {
		if installed.Has(n.Plugin) || n.Plugin == plugintype.OVNKubernetes && len(unownedRows(db, n.Network).Switches) > 0 {
			n.unservedSince = time.Time{}
			continue
		}
		f.needsCheck = true
		n.unservedSince = cmp.Or(n.unservedSince, now)
		if now.Sub(n.unservedSince) >= n.patience() {
			problems = append(problems, problem.New(object.NAD(name), podevent.WrongPluginType, fmt.Sprintf(
				"no controller of type %.64q has set this network up in OVN: change the NAD's type to %q, which this installation serves", n.Plugin, f.plugin)))
		}
	}
	return problems, true
}

// otherInstallations returns the plugin types that have the switch of any of the networks. Their controllers report on the
// NADs that they reject.
func (f *ForeignNADs) otherInstallations(db Database) sets.Set[string] {
	types := sets.New[string]()
	for _, n := range f.nads {
		if types.Has(n.Plugin) {
			continue
		}
		for _, row := range db.Rows(rowgroup.Network(n.Network).String(), nbdb.Rows{}).Switches {
			types.Insert(cmp.Or(row.ExternalIDs[nbrows.PluginKey], n.Plugin)) // Up to format 2, a switch has no type.
		}
	}
	return types
}
