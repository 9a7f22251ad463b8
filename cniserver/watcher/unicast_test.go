// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"slices"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

func TestUnicastIsReportedOnlyOnDemand(t *testing.T) {
	broadcast := toServer(dhcpv4.MessageTypeRequest, 7)
	toRelay := slices.Concat(serverMAC(), broadcast[6:])
	unicast := slices.Replace(slices.Clone(toRelay), 30, 34, 192, 0, 2, 1)
	request := Request{XID: [4]byte{7}, Source: addr("192.0.2.2")}
	for name, test := range map[string]struct {
		reportsUnicast bool
		frame          []byte
		want           []Sighting
	}{
		"unicast":           {true, unicast, []Sighting{request, Unicast{}}},
		"not asked for":     {false, unicast, []Sighting{request}},
		"broadcast":         {true, broadcast, []Sighting{request}},
		"only IP broadcast": {true, toRelay, []Sighting{request}},
	} {
		var got []Sighting
		port := newWatchedPort(Port{MAC: guestMAC(), ReportsUnicast: test.reportsUnicast})
		port.report = func(s Sighting) { got = append(got, s) }
		if err := port.takeFrame(start(), messages, test.frame, false); err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%s: got %v and the error %v, want %v", name, got, err, test.want)
		}
	}
}
