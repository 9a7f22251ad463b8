// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"regexp"
	"strconv"
	"strings"
)

// Until its next recompute, ovn-controller may keep the flows of a port that has moved to another node, and those of a
// switch whose last port has left the node. No packet of the node's own ports meets them. It may also lack the flow that
// chooses the conntrack zones for the kernel's "packet too big" about such a port's packets, which the node no longer sends.

// forgetLeftovers ignores such flows if the recompute has removed or added them. Flows of deleted ports and switches
// are not among them, since others can get their tunnel keys.
func (n *Node) forgetLeftovers(ctx context.Context, before, after lineSet) error {
	isLocal, err := n.localPlaces(ctx)
	if err != nil {
		return err
	}
	isElsewhere := func(p place) bool {
		local, exists := isLocal[p]
		return exists && !local
	}
	maps.DeleteFunc(before, func(line string, _ bool) bool {
		if after[line] || !strings.HasPrefix(line, n.Name+": ") {
			return false
		}
		p := placeOfFlow(line)
		return isElsewhere(p) || isElsewhere(place{datapath: p.datapath})
	})
	maps.DeleteFunc(after, func(line string, _ bool) bool {
		return !before[line] && strings.HasPrefix(line, n.Name+": ") && zoneLookup.MatchString(line) && isElsewhere(placeOfFlow(line))
	})
	return nil
}

// place has the tunnel keys of a port and its datapath. With the port 0, it is the datapath.
type place struct{ datapath, port uint64 }

// localPlaces reports for each port of a workload whether it is bound to the node, and for each datapath whether one of them is.
func (n *Node) localPlaces(ctx context.Context) (map[place]bool, error) {
	list := func(args ...string) (string, error) {
		return n.Zone.Sbctl(ctx, append([]string{"--no-headings", "--format=csv", "--data=bare"}, args...)...)
	}
	chassis, chassisErr := list("--columns=_uuid", "find", "Chassis", "name="+n.Chassis)
	datapaths, datapathsErr := list("--columns=_uuid,tunnel_key", "list", "Datapath_Binding")
	ports, portsErr := list("--columns=datapath,tunnel_key,chassis", "find", "Port_Binding", `type=""`)
	if err := errors.Join(chassisErr, datapathsErr, portsErr); err != nil {
		return nil, err
	}
	isLocal := map[place]bool{}
	keys := map[string]uint64{}
	for row := range strings.FieldsSeq(datapaths) {
		uuid, key, _ := strings.Cut(row, ",")
		keys[uuid] = tunnelKey(key)
		isLocal[place{datapath: keys[uuid]}] = false
	}
	for row := range strings.FieldsSeq(ports) {
		columns := strings.Split(row, ",")
		p := place{keys[columns[0]], tunnelKey(columns[1])}
		isLocal[p] = columns[2] == chassis
		if isLocal[p] {
			isLocal[place{datapath: p.datapath}] = true
		}
	}
	return isLocal, nil
}

var (
	flowDatapath = regexp.MustCompile(`metadata=(0x\w+)|set_field:(0x\w+)->metadata`)
	zoneLookup   = regexp.MustCompile(`priority=100,reg14=\w+,metadata=\w+ actions=(set_field:[^,]+->reg1[123],)+resubmit\(,8\)$`)
	flowPort     = regexp.MustCompile(`reg1[45]=(0x\w+)`)
)

// placeOfFlow returns the datapath that a flow matches or leads into, and the port that it matches.
func placeOfFlow(flow string) place {
	var p place
	if keys := flowDatapath.FindStringSubmatch(flow); keys != nil {
		p.datapath = tunnelKey(cmp.Or(keys[1], keys[2]))
	}
	if keys := flowPort.FindStringSubmatch(flow); keys != nil {
		p.port = tunnelKey(keys[1])
	}
	return p
}

// tunnelKey parses a decimal or hexadecimal key. It returns 0, which is no key, for anything else.
func tunnelKey(text string) uint64 {
	key, _ := strconv.ParseUint(text, 0, 32)
	return key
}
