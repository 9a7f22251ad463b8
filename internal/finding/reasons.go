// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// A Row defines one reason of a finding, an Event or a condition. The rules read a reason's properties only here, and
// "make generate" turns the rows into docs/reference/events.md.
type Row struct {
	Reason string
	// Subject and Impact are those of a finding about a running workload, unless its rule knows better.
	Subject Kind
	Impact  Impact
	// Event is the type of the reason's Events, and Status that of its conditions. On lists the kinds of objects that get them.
	Event, Status, On string
	// Place is where a trace shows a finding that it has from the API. Rechecked says whose answer makes that finding outdated.
	Place     string
	Rechecked Source
	Traits    Traits
	// The reasons that explain this one are those that break one of the parts in followsFrom.
	breaks, followsFrom parts
	// Meaning and Remedy are Markdown, with links relative to the generated page. A rule may give a more specific remedy.
	Meaning, Remedy string
	// GuestRemedy replaces Remedy for a VM, unless it is empty. It is not needed if they differ only in "recreate the pod".
	GuestRemedy string
}

// Source is something that a trace asks for new facts.
type Source int

// These are the sources.
const (
	ByNode Source = iota + 1
	ByController
	ByProbes
)

// Traits is a set of the properties that only some reasons have.
type Traits uint

const (
	// Measured means that the problem comes from the node's probes.
	Measured Traits = 1 << iota
	// CutsOff means that no frame of full size passes during an outage.
	CutsOff
	// LacksAddress means that the node's Event says why a workload lacks an address that it needs. Its other Events are advice.
	LacksAddress
	// Incident means that the Event is about one moment. While such a thing goes on and does harm, another finding says so.
	Incident
	// Enforcement means only that port security doesn't allow what a workload uses. In audit mode that is no problem.
	Enforcement
	// BlocksStarts means that running workloads outlast the fault, but that no new one can start.
	BlocksStarts
	// NothingAttached means that a trace has no attachment to check.
	NothingAttached
	// WhileLeased means that a DHCP client's problem ends when it loses its address, and WhileUnleased when it gets one.
	WhileLeased
	WhileUnleased
	// OfNode means that the fault is repaired on the node, once for all of its networks.
	OfNode
	// TenantInput means that the fault is in what a namespace's users have written, and harms only that namespace. If it is about a
	// NAD, that holds only while no workload is attached to the NAD.
	TenantInput
)

// Table returns the rows of all reasons.
func Table() []Row {
	return slices.Concat(nodeEvents, guestEvents, portEvents, networkEvents, serviceEvents, checkFindings, kubeletEvents,
		networkConditions, policyConditions, grantConditions)
}

// Rows returns the table by reason. Callers must not change it.
var Rows = sync.OnceValue(func() map[string]Row {
	rows := map[string]Row{}
	for _, row := range Table() {
		rows[row.Reason] = row
	}
	return rows
})

// RowOf returns the row of a reason. One that this version doesn't know counts as an outage of the logical port.
func RowOf(reason string) Row {
	if row, ok := Rows()[reason]; ok {
		return row
	}
	return Row{Reason: reason, Subject: Workload, Impact: Outage, Place: PlacePort, Rechecked: ByController}
}

// Has reports whether the reason has a trait.
func (r Row) Has(trait Traits) bool { return r.Traits&trait != 0 }

// ForGuest returns the row with the Remedy that fits a VM.
func (r Row) ForGuest() Row {
	r.Remedy = cmp.Or(r.GuestRemedy, forGuest.Replace(r.Remedy))
	return r
}

// forGuest keeps a remedy from deleting a VM's pod, which KubeVirt may not create again.
var forGuest = strings.NewReplacer("Recreate the pod", "Restart the VM", "recreate the pod", "restart the VM")

// Step returns the Remedy for a terminal, for a finding that has only a message to go by.
func (r Row) Step() string {
	if r.Remedy == "" {
		return "run trace for the workload, which checks each step between it and the network"
	}
	text := markdownLink.ReplaceAllStringFunc(r.Remedy, func(link string) string {
		match := markdownLink.FindStringSubmatch(link)
		return fmt.Sprintf("%s (%s)", match[1], path.Join("docs/reference", cmp.Or(match[2], "events.md")))
	})
	text = strings.ReplaceAll(text, "`", "")
	return strings.ToLower(text[:1]) + strings.TrimSuffix(text[1:], ".")
}

// markdownLink matches the text and the file of a link.
var markdownLink = regexp.MustCompile(`\[([^\]]+)\]\(([^)#]*)[^)]*\)`)
