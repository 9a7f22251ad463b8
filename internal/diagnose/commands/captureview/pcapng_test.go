// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package captureview

import (
	"bytes"
	"testing"
	"time"

	"github.com/gopacket/gopacket/pcapgo"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
)

func TestSnapshotLengthHoldsTheLargestFrame(t *testing.T) {
	const largest = 65 << 10
	var written bytes.Buffer
	file, err := NewFile(&written, "pod")
	if err != nil {
		t.Fatal(err)
	}
	if err := file.WriteFrame("node", time.Now(), capture.Frame{Data: make([]byte, largest), Length: largest}); err != nil {
		t.Fatal(err)
	}
	reader, err := pcapgo.NewNgReader(&written, pcapgo.DefaultNgReaderOptions)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := reader.ReadPacketData(); err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		if described, err := reader.Interface(i); err != nil || described.SnapLength < largest {
			t.Errorf("interface %d: %+v, %v", i, described, err)
		}
	}
}
