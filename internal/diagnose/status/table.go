// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaseend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/jsonpath"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Printer prints attachments. Unless its output needs them all, it prints them as they come, and keeps none.
type Printer interface {
	// Print prints some attachments.
	Print(attachments []Attachment) error
	// End prints the rest of the output: what could not be read, and why.
	End(unread []string) error
}

// NewPrinter returns a Printer for a format: "" or "wide" for a table, "json", "yaml", "name", or
// "jsonpath=" and a template. now is the clock for the ends of leases, nil for time.Now. If watch is true, the output has no end, and JSON is
// one object on a line for each attachment.
func NewPrinter(w io.Writer, format string, watch bool, now func() time.Time) (Printer, error) {
	if now == nil {
		now = time.Now
	}
	if watch && format == "json" {
		return &document{w: w, now: now, encode: func(a any) ([]byte, error) {
			data, err := encodeJSON(a)
			return append(data, '\n'), err
		}}, nil
	}
	if text, ok := strings.CutPrefix(format, jsonpath.Format); ok {
		path, err := jsonpath.Parse(text)
		return &template{w: w, path: path, watch: watch, now: now}, err
	}
	switch format {
	case "name":
		return podNames{w}, nil
	case "", "wide":
		return &table{w: w, wide: format == "wide", now: now}, nil
	case "json":
		return &document{w: w, now: now, before: "{\"items\":[\n", separator: ",\n", none: "{\"items\":[", end: "\n],\"unread\":%s}\n", encode: encodeJSON}, nil
	case "yaml":
		return &document{w: w, now: now, before: "items:\n", none: "items: []\n", end: "unread: %s\n", encode: encodeYAMLItem}, nil
	}
	return nil, fmt.Errorf("%q is not json, yaml, wide, name or jsonpath=TEMPLATE", format)
}

func encodeJSON(value any) ([]byte, error) {
	data, err := json.Marshal(value)
	return plaintext.JSON(data), err
}

// encodeYAMLItem returns a value as an item of a list. The YAML library would print bidirectional overrides as they
// are, so an item with text that has to be escaped or shortened is in flow style.
func encodeYAMLItem(value any) ([]byte, error) {
	data, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	if flow := plaintext.FlowYAML(data); !bytes.Equal(flow, data) {
		return fmt.Appendf(nil, "- %s\n", flow), nil
	}
	return yaml.Marshal([]any{value})
}

// document prints an object with a list of attachments, in JSON or YAML.
type document struct {
	w   io.Writer
	now func() time.Time
	// before is printed before the next attachment, and separator before those after it.
	before, separator string
	// none is printed if there was no attachment, and end after that, with what could not be read.
	none, end string
	encode    func(any) ([]byte, error)
}

func (d *document) Print(attachments []Attachment) error {
	for _, a := range attachments {
		data, err := d.encode(a.At(d.now()))
		if err == nil {
			_, err = fmt.Fprintf(d.w, "%s%s", d.before, data)
		}
		if err != nil {
			return err
		}
		d.before, d.none = d.separator, ""
	}
	return nil
}

func (d *document) End(unread []string) error {
	lines := []string{}
	for _, what := range unread {
		lines = append(lines, plaintext.Line(what))
	}
	list, _ := json.Marshal(lines) // strings can't fail to marshal
	_, err := fmt.Fprintf(d.w, d.none+d.end, list)
	return err
}

// maxWidth is the width beyond which a cell no longer widens its column, so that one pod can't spoil all other rows.
const maxWidth = 256

// table prints a table whose columns get wider when necessary.
type table struct {
	w      io.Writer
	wide   bool
	now    func() time.Time
	widths []int
	// hasNoHeaders leaves out every line that is no attachment's.
	hasNoHeaders bool
}

func (t *table) Print(attachments []Attachment) error {
	var rows [][]string
	if t.widths == nil && len(attachments) > 0 {
		header := []string{"NAMESPACE", "POD", "NODE", "NETWORK", "MAC", "ADDRESS", "LEASE", "EXPIRES", "PORT"}
		if t.wide {
			header = append(header, "BINDING", "GATEWAY", "SERVER", "LOGICAL PORT", "REACHABILITY")
		}
		t.widths = make([]int, len(header)+1)
		if !t.hasNoHeaders {
			rows = append(rows, append(header, "PROBLEMS"))
		}
	}
	for _, a := range attachments {
		rows = append(rows, t.row(a.At(t.now())))
		for _, s := range a.Stations {
			rows = append(rows, t.row(a.stationLine(s)))
		}
	}
	for _, row := range rows {
		for i, cell := range row {
			t.widths[i] = max(t.widths[i], min(utf8.RuneCountInString(cell), maxWidth))
		}
	}
	var b strings.Builder
	for _, row := range rows {
		var line strings.Builder
		for i, cell := range row {
			fmt.Fprintf(&line, "%-*s   ", t.widths[i], cell)
		}
		b.WriteString(strings.TrimRight(line.String(), " ") + "\n")
	}
	_, err := io.WriteString(t.w, b.String())
	return err
}

// timeLeft returns the cell of the column EXPIRES.
func timeLeft(a Attachment, now time.Time) string {
	a = a.At(now)
	if a.Expiry == leaseend.Unknown && a.has(podevent.DHCPLeaseOverdue) {
		return "overdue"
	}
	if a.Expires.IsZero() {
		return a.Expiry
	}
	left := a.Expires.Sub(now).Round(time.Second).String()
	if a.Expiry == leaseend.AtLeast {
		return left + "+"
	}
	return left
}

// briefVirtualIPs returns VirtualIPs, as ranges if there are many.
func (a Attachment) briefVirtualIPs() []string {
	const longestList = 4
	addrs, err := addrspan.Expand(a.VirtualIPs, podnet.MaxVirtualAddrs)
	if err != nil || len(addrs) <= longestList {
		return a.VirtualIPs
	}
	return podnet.Texts(addrspan.Of(addrs))
}

func (t *table) row(a Attachment) []string {
	addresses := slices.DeleteFunc(slices.Concat([]string{a.Address}, a.furtherIPv4(), a.IPv6), func(s string) bool { return s == "" })
	for _, claimed := range a.Claimed {
		addresses = append(addresses, "?"+claimed)
	}
	for _, virtual := range slices.Concat(a.briefVirtualIPs(), a.VirtualMACs) {
		addresses = append(addresses, "+"+virtual)
	}
	for _, routed := range a.RoutedPrefixes {
		addresses = append(addresses, ">"+routed)
	}
	lease := a.Lease
	if own, _, _ := strings.Cut(a.Address, "/"); slices.Contains(a.Static, own) || (a.StaticOnly || a.IPv6Only && len(a.Static) > 0) && lease == podnet.StateBound {
		lease = "static"
	}
	if (a.Lease == podnet.StateBound || a.Lease == podnet.StateOpen) && a.reliesOnAdoption() {
		lease = "adopted"
	}
	if lease == podnet.StateBound && a.RenewedBy == RenewedByNode && a.AnsweredBy == "" {
		lease = "node-renewed"
	}
	if lease == podnet.StateBound && a.mayHaveChosenAddress() {
		lease = leaseend.Unknown
	}
	port := a.PortSecurity
	if a.MAC == "" && port == SecurityDHCP { // There is no port. The schema has no value for that.
		port = ""
	}
	if a.Audit != nil && port != SecurityDisabled && (port != SecurityUnknown || a.Audit.State != assess.AuditPending) { // Pending would claim enforcement.
		port = "audit:" + a.auditCell()
	}
	if a.Standby {
		port = "standby"
	}
	row := []string{a.Namespace, a.Pod, a.Node, a.Network, a.MAC, strings.Join(addresses, ","), lease, timeLeft(a, t.now()), port}
	if t.wide {
		row = append(row, a.Binding, a.Gateway, a.Server, a.Port, a.reachabilityCell())
	}
	var problems []string
	for _, p := range a.Problems {
		text := p.Reason
		if p.Advisory {
			text = "note:" + text
		}
		if !p.Advisory && a.isOnlyAtRiskOf(p.Reason) {
			text = "risk:" + text
		}
		if t.wide {
			text += ": " + p.Message
		}
		if since := a.beginningOf(p); !since.IsZero() {
			text += fmt.Sprintf(" (for %v)", t.now().Sub(since).Round(time.Second))
		} else if !p.Time.IsZero() {
			text += fmt.Sprintf(" (%v ago)", t.now().Sub(p.Time).Round(time.Second))
		}
		if !slices.Contains(problems, text) {
			problems = append(problems, text)
		}
	}
	problems = append(problems, a.Audit.olderFindings(t.now())...)
	problems = append(problems, a.turnedOffNotes()...)
	for i := range row {
		row[i] = cmp.Or(podnet.Printable(row[i]), "-")
	}
	for i := range problems { // The limit on the length is for each, so that long messages hide no other problem.
		problems[i] = podnet.Printable(problems[i])
	}
	return append(row, cmp.Or(strings.Join(problems, ", "), "-"))
}

// mayHaveChosenAddress reports whether nothing is known about a lease of the IPv4 address that a guest uses.
func (a Attachment) mayHaveChosenAddress() bool {
	return a.VM != "" && a.Expiry == leaseend.Unknown && a.Server == "" && a.RenewedBy == "" && a.AnsweredBy == ""
}

// turnedOff takes the place of a value that a disabled observer would have found. It has no space, so that the columns can be split.
const turnedOff = "turned-off"

func (a Attachment) auditCell() string {
	if a.Audit.State == assess.AuditPending && a.isOff(observer.Audit) {
		return turnedOff
	}
	return a.Audit.State
}

func (a Attachment) reachabilityCell() string {
	if a.Reachability == ReachabilityUnknown && !a.checksReachability() {
		return turnedOff
	}
	return a.Reachability
}

// turnedOffNotes returns the text that keeps the column PROBLEMS from looking complete, or nothing.
func (a Attachment) turnedOffNotes() []string {
	names := slices.DeleteFunc(slices.Clone(a.DisabledObservers), func(name string) bool { return name == string(observer.Audit) && a.Audit == nil })
	if len(names) == 0 {
		return nil
	}
	return []string{"(turned off: " + strings.Join(names, ", ") + ")"}
}

func (t *table) End(unread []string) error {
	var b strings.Builder
	if t.widths == nil && !t.hasNoHeaders {
		b.WriteString("No attachments match.\n")
	}
	for _, what := range unread {
		fmt.Fprintln(&b, "not read:", plaintext.Line(what))
	}
	_, err := io.WriteString(t.w, b.String())
	return err
}

// beginningOf returns when a problem that is reported repeatedly was first seen, or else the zero Time.
func (a Attachment) beginningOf(p Problem) time.Time {
	i := slices.IndexFunc(a.Findings, func(f finding.Finding) bool { return f.Reason == p.Reason && len(f.Observations) > 0 })
	if i < 0 || p.Time.IsZero() {
		return time.Time{}
	}
	return a.Findings[i].Observations[0].Since
}
