// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package captureview

import (
	"io"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/gopacket/gopacket/pcapgo"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
)

// File writes a capture as pcapng, with an interface for each port and uplink of each node. It holds nothing back, so that
// a reader can follow it, and a command that is killed leaves a valid file.
type File struct {
	writer     *pcapgo.NgWriter
	interfaces map[string]int
	comments   []string
}

// NewFile writes the file's header. The first interface has no frames. It stands for the capture as a whole, because the
// kernel doesn't say where it has dropped a frame.
func NewFile(w io.Writer, workload string) (*File, error) {
	section := pcapgo.NgSectionInfo{Application: "ovn-dhcp-ipam", Comment: plaintext.Line(workload)}
	writer, err := pcapgo.NewNgWriterInterface(w, ethernet("all"), pcapgo.NgWriterOptions{SectionInfo: section})
	if err != nil {
		return nil, err
	}
	return &File{writer: writer, interfaces: map[string]int{}}, writer.Flush()
}

// snapLength is tcpdump's default, and more than a node captures of a frame. The tcpdump of macOS rejects 0, which means no limit.
const snapLength = 256 << 10

func ethernet(name string) pcapgo.NgInterface {
	return pcapgo.NgInterface{Name: plaintext.Line(name), LinkType: layers.LinkTypeEthernet, SnapLength: snapLength}
}

// Comment adds a comment to the next frame.
func (f *File) Comment(text string) { f.comments = append(f.comments, plaintext.Line(text)) }

// WriteFrame writes a frame with its direction, as the node sees it.
func (f *File) WriteFrame(node string, when time.Time, frame capture.Frame) (err error) {
	name := node + " " + frame.At.String()
	id, ok := f.interfaces[name]
	if !ok {
		id, err = f.writer.AddInterface(ethernet(name))
		if err != nil {
			return err
		}
		f.interfaces[name] = id
	}
	options := pcapgo.NgPacketOptions{Comments: f.comments, Flags: &pcapgo.NgEpbFlags{Direction: pcapgo.NgEpbFlagDirectionInbound}}
	if frame.IsOutgoing {
		options.Flags.Direction = pcapgo.NgEpbFlagDirectionOutbound
	}
	f.comments = nil
	info := gopacket.CaptureInfo{Timestamp: when, CaptureLength: len(frame.Data), Length: frame.Length, InterfaceIndex: id}
	if err := f.writer.WritePacketWithOptions(info, frame.Data, options); err != nil {
		return err
	}
	return f.writer.Flush()
}

// WriteDropped records how many frames the whole capture has dropped.
func (f *File) WriteDropped(dropped int) error {
	stats := pcapgo.NgInterfaceStatistics{LastUpdate: time.Now(), PacketsReceived: pcapgo.NgNoValue64, PacketsDropped: uint64(dropped)}
	if err := f.writer.WriteInterfaceStats(0, stats); err != nil {
		return err
	}
	return f.writer.Flush()
}
