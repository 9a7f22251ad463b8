// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package captureview

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
)

// Output prints the records of a capture, and writes its file. Only frames go to the standard output.
type Output struct {
	Workload string
	// PodsNode is the node that the pod is scheduled to. It is empty for a VM, which can be on several.
	PodsNode string
	// Path is the value of --write.
	Path           string
	Stdout, Stderr io.Writer
	// PlaceWidth is the width of the longest place so far.
	PlaceWidth int

	// nodes are those on which the capture has begun.
	nodes           []string
	file            *os.File
	pcapng          *File
	frames, dropped int
	// err is the first error of the output. No record is shown after it.
	err error
}

// say prints a remark, and keeps it as a comment in the file.
func (o *Output) say(format string, args ...any) {
	remark := fmt.Sprintf(format, args...)
	fmt.Fprintln(o.Stderr, plaintext.Line(remark))
	if o.pcapng != nil {
		o.pcapng.Comment(remark)
	}
}

func (o *Output) show(r capture.Record) {
	if o.err == nil && !slices.Contains(o.nodes, r.Node) {
		o.err = o.beginOn(r.Node)
	}
	if o.err != nil {
		return
	}
	prefix := r.Time.Local().Format("15:04:05.000000") + " " + r.Node
	switch {
	case r.Frame != nil:
		o.err = o.showFrame(prefix, r)
	case r.Dropped > 0:
		o.dropped += r.Dropped
		o.say("%s  the capture can't keep up, and has missed up to %s", prefix, plaintext.Count(r.Dropped, "frame"))
	case r.Note != "":
		o.say("%s  %s", prefix, r.Note)
	}
}

// beginOn creates the file when the first node has answered, so that a command that fails doesn't destroy an earlier capture.
func (o *Output) beginOn(node string) error {
	if len(o.nodes) == 0 && o.Path != "" {
		if err := o.createFile(); err != nil {
			return fmt.Errorf("flag --write: %w", err)
		}
	}
	o.nodes = append(o.nodes, node)
	if o.PodsNode != "" && node != o.PodsNode {
		o.say("%s was on node %s when the capture began, so node %s may see none of its frames", o.Workload, o.PodsNode, node)
		return nil
	}
	o.say("capturing %s on node %s; frames that the node's filters drop may not appear, so also run trace", o.Workload, node)
	return nil
}

func (o *Output) createFile() (err error) {
	to := o.Stdout
	if o.Path != "-" {
		o.file, err = os.OpenFile(o.Path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
		if err != nil {
			return err
		}
		to = o.file
	}
	o.pcapng, err = NewFile(to, o.Workload)
	return err
}

func (o *Output) showFrame(prefix string, r capture.Record) error {
	if o.pcapng != nil {
		if err := o.pcapng.WriteFrame(r.Node, r.Time, *r.Frame); err != nil {
			return err
		}
	}
	o.frames++
	if o.Path == "-" {
		return nil
	}
	direction := "from"
	if r.Frame.IsOutgoing {
		direction = "to"
	}
	o.PlaceWidth = max(o.PlaceWidth, len(r.Frame.At.String()))
	line := fmt.Sprintf("%s  %4s %-*s  %s", prefix, direction, o.PlaceWidth, r.Frame.At, Describe(*r.Frame))
	_, err := fmt.Fprintln(o.Stdout, plaintext.Line(line))
	return err
}

// finish prints the totals, and closes the file. isComplete says that every node has reported all that it dropped.
func (o *Output) finish(isComplete bool) error {
	isComplete = isComplete && o.err == nil
	if o.pcapng != nil && isComplete {
		o.err = o.pcapng.WriteDropped(o.dropped)
	}
	if o.file != nil {
		o.err = cmp.Or(o.err, o.file.Close())
	}
	captured := plaintext.Count(o.frames, "frame") + " captured"
	switch {
	case len(o.nodes) == 0:
	case !isComplete:
		o.say("%s; the capture is incomplete", captured)
	case o.dropped > 0:
		o.say("%s, up to %d missed", captured, o.dropped)
	default:
		o.say("%s, none missed", captured)
	}
	return o.err
}
