// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// WhileNorthdIsPaused calls change while the ovn-northd of each zone is stopped, as if it were busy. It then handles all changes
// in one run, and WhileNorthdIsPaused waits for the flows. "ovn-appctl pause" would not do, since a full recompute follows it.
func (l *Lab) WhileNorthdIsPaused(ctx context.Context, change func()) error {
	if err := l.sync(ctx); err != nil {
		return err
	}
	if err := l.pauseNorthd(change); err != nil {
		return err
	}
	return l.sync(ctx)
}

func (l *Lab) pauseNorthd(change func()) (err error) {
	for _, z := range l.Zones {
		thaw, failure := l.Freeze(filepath.Base(z.dir) + "/ovn-northd")
		if failure != nil {
			return failure
		}
		defer func() { err = errors.Join(err, thaw()) }()
	}
	change()
	return nil
}

// sync waits until the nodes of all zones have the flows for what the northbound databases hold. It returns at once if a
// daemon ends by itself.
func (l *Lab) sync(ctx context.Context) error {
	ctx, cancel := l.bounded(ctx)
	defer cancel()
	for _, z := range l.Zones {
		if _, err := z.Nbctl(ctx, "--wait=hv", "sync"); err != nil {
			return errors.Join(context.Cause(ctx), err)
		}
	}
	return nil
}

// CheckRecompute makes each ovn-northd and ovn-controller compute everything anew. It returns an error if that changes a
// southbound row or an OpenFlow flow, since their incremental processing was wrong then. If their inputs have changed
// meanwhile, a difference proves nothing, and it begins again.
func (l *Lab) CheckRecompute(ctx context.Context) error {
	const tries = 5
	for try := 1; ; try++ {
		before, err := l.inputs(ctx)
		if err != nil {
			return err
		}
		differences := l.compareWithRecompute(ctx)
		if differences == nil || try == tries {
			return differences
		}
		if after, err := l.inputs(ctx); err != nil || after == before {
			return errors.Join(differences, err)
		}
	}
}

// inputs returns a dump of what OVN computes from: the northbound rows that change with pods and rules, and where ports are.
func (l *Lab) inputs(ctx context.Context) (string, error) {
	var lines []string
	for _, z := range l.Zones {
		rows, nbErr := z.Nbctl(ctx, strings.Fields("--format=csv -- --columns=name,ports list Port_Group -- --columns=name,addresses list Address_Set "+
			"-- list Logical_Switch -- list Logical_Switch_Port -- list ACL -- list QoS")...)
		bindings, sbErr := z.Sbctl(ctx, "--format=csv", "--columns=logical_port,chassis,additional_chassis,virtual_parent", "list", "Port_Binding")
		if err := errors.Join(nbErr, sbErr); err != nil {
			return "", err
		}
		lines = append(lines, strings.Split(rows+"\n"+bindings, "\n")...)
	}
	slices.Sort(lines)
	return strings.Join(slices.Compact(lines), "\n"), nil
}

func (l *Lab) compareWithRecompute(ctx context.Context) error {
	before, err := l.computed(ctx)
	if err != nil {
		return err
	}
	for _, z := range l.Zones {
		if err := l.appctl(ctx, z.dir, "ovn-northd", "inc-engine/recompute"); err != nil {
			return err
		}
	}
	for _, n := range l.Nodes {
		// This also makes it recompute, and without the expressions that it has parsed before.
		if err := l.appctl(ctx, n.Dir, "ovn-controller", "lflow-cache/flush"); err != nil {
			return err
		}
	}
	after, err := l.computed(ctx)
	if err != nil {
		return err
	}
	for _, n := range l.Nodes {
		if err := n.forgetLeftovers(ctx, before, after); err != nil {
			return err
		}
	}
	differences := slices.Concat(before.without(after, "- "), after.without(before, "+ "))
	if len(differences) == 0 {
		return nil
	}
	const most = 60
	return fmt.Errorf("a full recompute of OVN has removed (-) or added (+) %d rows and flows:\n%s",
		len(differences), strings.Join(differences[:min(most, len(differences))], "\n"))
}

// appctl sends a command to the daemon that has its run directory in dir.
func (l *Lab) appctl(ctx context.Context, dir, daemon, command string) error {
	cmd := l.release.command(ctx, "ovn-appctl", toolTimeout, "-t", daemon, command)
	cmd.Env = append(os.Environ(), "OVN_RUNDIR="+dir)
	_, err := output(cmd)
	return err
}

// lineSet has a line for each row or flow, which begins with its place.
type lineSet map[string]bool

// without returns the lines that other lacks, sorted, each after a prefix.
func (s lineSet) without(other lineSet, prefix string) []string {
	var lines []string
	for _, line := range slices.Sorted(maps.Keys(s)) {
		if !other[line] {
			lines = append(lines, prefix+line)
		}
	}
	return lines
}

// computed waits until OVN has handled all changes, and returns its results.
func (l *Lab) computed(ctx context.Context) (lineSet, error) {
	// ovn-northd may answer what ovn-controller has written during the first round.
	for range 2 {
		if err := l.sync(ctx); err != nil {
			return nil, err
		}
	}
	lines := lineSet{}
	for _, z := range l.Zones {
		if err := errors.Join(z.addRows(ctx, lines), z.addLogicalFlows(ctx, lines)); err != nil {
			return nil, err
		}
	}
	for _, n := range l.Nodes {
		if err := n.addFlows(ctx, lines); err != nil {
			return nil, err
		}
	}
	return lines, nil
}

// computedColumns lists what ovn-northd computes from our rows, apart from logical flows.
var computedColumns = map[string]string{
	"Address_Set":     "name,addresses",
	"Meter":           "name,unit",
	"Multicast_Group": "name,datapath,ports",
	"Port_Binding":    "logical_port,type,mac,port_security,tag,requested_chassis",
	"Port_Group":      "name,ports",
}

// withoutDeletedPorts returns a row of Multicast_Group with only those ports that are among the UUIDs of bindings. ovsdb-server can
// keep a weak reference to a deleted row if the same transaction adds another reference to the column. Such a member has no flows.
func withoutDeletedPorts(row, bindings string) string {
	start := strings.LastIndex(row, ",") + 1
	ports := slices.DeleteFunc(strings.Fields(row[start:]), func(uuid string) bool { return !strings.Contains(bindings, uuid) })
	return row[:start] + strings.Join(ports, " ")
}

func (z *Zone) addRows(ctx context.Context, lines lineSet) error {
	bindings, err := z.Sbctl(ctx, "--bare", "--columns=_uuid", "list", "Port_Binding")
	if err != nil {
		return err
	}
	for table, columns := range computedColumns {
		rows, err := z.Sbctl(ctx, "--no-headings", "--format=csv", "--data=bare", "--columns="+columns, "list", table)
		if err != nil {
			return err
		}
		for row := range strings.Lines(rows) {
			if table == "Multicast_Group" {
				row = withoutDeletedPorts(row, bindings)
			}
			lines[fmt.Sprintf("%s: %s %s", filepath.Base(z.dir), table, strings.TrimSpace(row))] = true
		}
	}
	return nil
}

func (z *Zone) addLogicalFlows(ctx context.Context, lines lineSet) error {
	flows, err := z.Sbctl(ctx, "lflow-list")
	if err != nil {
		return err
	}
	datapath := ""
	for line := range strings.Lines(flows) {
		if heading, ok := strings.CutPrefix(line, "Datapath: "); ok {
			datapath, _, _ = strings.Cut(heading, " ")
			continue
		}
		lines[fmt.Sprintf("%s: %s %s", filepath.Base(z.dir), datapath, strings.TrimSpace(line))] = true
	}
	return nil
}

// addFlows adds the node's OpenFlow flows. It leaves out those for what OVN has learned from traffic, which may come and go
// at any time. The cookie of a flow is the beginning of the UUID of its southbound row.
func (n *Node) addFlows(ctx context.Context, lines lineSet) error {
	flows, err := output(n.Command(ctx, "ovs-ofctl", "-O", "OpenFlow15", "--no-stats", "--no-names", "dump-flows", "br-int"))
	if err != nil {
		return err
	}
	learned, err := n.Zone.Sbctl(ctx, "--bare", "--", "--columns=_uuid", "list", "MAC_Binding", "--", "--columns=_uuid", "list", "FDB")
	if err != nil {
		return err
	}
	isLearned := map[string]bool{}
	for uuid := range strings.FieldsSeq(learned) {
		isLearned[strings.TrimLeft(uuid[:8], "0")] = true
	}
	for flow := range strings.Lines(flows) {
		if cookie := flowCookie.FindStringSubmatch(flow); cookie == nil || !isLearned[cookie[1]] {
			lines[n.Name+": "+normalizeFlow(flow)] = true
		}
	}
	return nil
}

var (
	flowCookie    = regexp.MustCompile(`cookie=0x(\w+), `)
	conjunctionID = regexp.MustCompile(`(conj_id=|conjunction\()\d+`)
	// unusedZones matches actions of a multicast flow that load a conntrack zone, and that no output to a port follows.
	unusedZones = regexp.MustCompile(`(?:set_field:[^,]+->reg13,)+(set_field:[^,]+->reg13,|set_field:0x8\w{3}->reg15$)`)
)

// normalizeFlow removes what depends on the order in which ovn-controller has handled logical flows: the cookie of a flow that
// several of them share, the IDs of conjunctions, and the order of a flow's conjunctions. It also removes the unused zone that
// a multicast flow still loads for a port that has left the node.
func normalizeFlow(flow string) string {
	flow = flowCookie.ReplaceAllString(strings.TrimSpace(flow), "")
	flow = conjunctionID.ReplaceAllString(flow, "${1}ID")
	if strings.Contains(flow, "reg15=0x800") {
		flow = unusedZones.ReplaceAllString(flow, "$1")
	}
	match, actions, _ := strings.Cut(flow, "actions=")
	if !strings.HasPrefix(actions, "conjunction(") {
		return flow
	}
	conjunctions := strings.Split(strings.TrimSuffix(actions, ")"), "),")
	slices.Sort(conjunctions)
	return match + "actions=" + strings.Join(conjunctions, "),") + ")"
}
