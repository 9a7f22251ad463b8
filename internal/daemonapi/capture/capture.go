// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package capture has what the command "capture" and the node daemon share: the request, the records of the answer, and a
// reader of frames' headers.
package capture

import (
	"errors"
	"fmt"
	"time"
)

// A node daemon rejects a request for more than these.
const (
	MaxDuration = time.Hour
	MaxCount    = 1_000_000
)

// Request asks a node for the frames of one workload.
type Request struct {
	Namespace string `json:"namespace"`
	Pod       string `json:"pod"`
	// VM, if it is set, adds the other pods of this virtual machine, also future ones.
	VM string `json:"vm,omitempty"`
	// NADs, if there are any, limit the capture to these NetworkAttachmentDefinitions. Each is "namespace/name".
	NADs []string `json:"nads,omitempty"`
	// AllFrames asks for more than DHCP, ARP and neighbor discovery.
	AllFrames bool `json:"allFrames,omitempty"`
	// The capture ends after Duration, or after Count frames.
	Duration time.Duration `json:"duration"`
	Count    int           `json:"count"`
}

// Check returns an error if the request is incomplete, or asks for too much.
func (r Request) Check() error {
	if r.Namespace == "" || r.Pod == "" {
		return errors.New("namespace and pod must be set")
	}
	return r.CheckLimits()
}

// CheckLimits checks Duration and Count. The error begins with the field's name.
func (r Request) CheckLimits() error {
	if r.Duration <= 0 || r.Duration > MaxDuration {
		return fmt.Errorf("duration: %v: must be more than 0 and at most %v", r.Duration, MaxDuration)
	}
	if r.Count <= 0 || r.Count > MaxCount {
		return fmt.Errorf("count: %d: must be from 1 to %d", r.Count, MaxCount)
	}
	return nil
}

// Record is one line of the answer, in JSON. The first record has Node, unless the request is rejected. The last has End.
type Record struct {
	// Time is by the node's clock.
	Time time.Time `json:"time,omitzero"`
	// Node says that the capture has begun on this node.
	Node  string `json:"node,omitempty"`
	Frame *Frame `json:"frame,omitempty"`
	// Note tells the user of a change in what the capture can see.
	Note string `json:"note,omitempty"`
	// Dropped counts further frames for which the capture had no room. Some of them may not concern the workload.
	Dropped int    `json:"dropped,omitempty"`
	End     Ending `json:"end,omitempty"`
	// Error is set if End is Failed.
	Error string `json:"error,omitempty"`
}

// Ending says why a capture has ended.
type Ending string

const (
	// LimitReached means that the request's Duration or Count is used up.
	LimitReached Ending = "limit"
	// ClientLeft means that the client has asked for the end, or seems to be gone.
	ClientLeft Ending = "client"
	// Failed means that the capture could not begin or go on.
	Failed Ending = "failed"
)

// Failure returns the last record of a capture that has failed.
func Failure(err error) Record { return Record{End: Failed, Error: err.Error()} }

// Frame is an Ethernet frame at one place.
type Frame struct {
	At Place `json:"at"`
	// IsOutgoing says that the node sends the frame: to the workload at a port, and to the physical network at an uplink.
	IsOutgoing bool `json:"outgoing,omitempty"`
	// Data includes the VLAN tag. It has fewer bytes than Length if the frame was cut off.
	Data   []byte `json:"data"`
	Length int    `json:"length"`
}

// Place is a port or an uplink. Only one of its fields is set.
type Place struct {
	// Port is the NAD key of an attachment.
	Port string `json:"port,omitempty"`
	// Uplink is the name of a network device.
	Uplink string `json:"uplink,omitempty"`
}

func (p Place) String() string {
	if p.Uplink != "" {
		return "uplink " + p.Uplink
	}
	return "port " + p.Port
}
