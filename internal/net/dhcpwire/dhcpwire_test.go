// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcpwire

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

func TestEncode(t *testing.T) {
	for _, test := range []struct{ clientID, hostName, beginning string }{
		{"\x01own", "web", "\x35\x01\x07\x3d\x04\x01own\x0c\x03web\xff"},
		{"", "web", "\x35\x01\x07\x0c\x03web\xff"},
		{"\x00id\x00", strings.Repeat("n", 200), "\x35\x01\x07\x3d\x04\x00id\x00\x0c\xc8"},
	} {
		m, err := dhcpv4.New(dhcpv4.WithMessageType(dhcpv4.MessageTypeRelease), dhcpv4.WithOption(dhcpv4.OptHostName(test.hostName)))
		if err != nil {
			t.Fatal(err)
		}
		if test.clientID != "" {
			m.UpdateOption(dhcpv4.OptClientIdentifier([]byte(test.clientID)))
		}
		encoded := Encode(m)
		if !bytes.HasPrefix(encoded[optionsOffset:], []byte(test.beginning)) || len(encoded) != len(m.ToBytes()) {
			t.Errorf("the options are %q, want %d bytes that begin with %q", encoded[optionsOffset:], len(m.ToBytes())-optionsOffset, test.beginning)
		}
		if decoded, err := dhcpv4.FromBytes(encoded); err != nil || !reflect.DeepEqual(decoded.Options, m.Options) {
			t.Errorf("%q reads as %v, %v", encoded[optionsOffset:], decoded, err)
		}
	}
}
