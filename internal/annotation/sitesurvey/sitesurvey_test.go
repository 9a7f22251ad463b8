// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sitesurvey

import (
	"net/netip"
	"slices"
	"testing"
)

func TestToRepeat(t *testing.T) {
	gateway := netip.MustParseAddr("192.0.2.1")
	filer := gateway.Next()
	passed := func(host netip.Addr, size int) Result {
		return Result{Question: Question{Neighbor, host, size}, Passed: true}
	}
	failed := func(host netip.Addr, size int) Result { return Result{Question: Question{Neighbor, host, size}} }
	smallGateway := Results{passed(gateway, 0), failed(gateway, 9000)}
	for name, c := range map[string]struct{ source, target, want Results }{
		"no evidence":           {target: Results{failed(gateway, 0)}},
		"silent to both":        {source: Results{failed(gateway, 0)}, target: Results{failed(gateway, 0)}},
		"small for both":        {source: smallGateway, target: smallGateway, want: Results{passed(gateway, 0)}},
		"the source is cut off": {source: Results{passed(filer, 0), failed(gateway, 0)}, target: smallGateway},
		"invalid questions":     {source: Results{passed(gateway, -1), passed(netip.Addr{}, 0), {Question: Question{Kind: "new"}, Passed: true}}},
		"another host takes large packets": {
			source: Results{passed(gateway, 0), passed(filer, 9000), passed(filer, 0)},
			target: smallGateway,
			want:   Results{passed(gateway, 0), passed(filer, 0), passed(filer, 9000)},
		},
	} {
		if got := ToRepeat(c.source, c.target); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func FuzzReply(f *testing.F) {
	f.Add(`{"ns/net":{"survey_reply":{"id":1,"results":[{"kind":"neighbor","host":"192.0.2.1","size":9000,"passed":true,"mac":"ff:ff:ff:ff:ff:ff"}]}}}`)
	f.Fuzz(func(t *testing.T, annotation string) {
		for _, reply := range ReplyField.Read(annotation) {
			for i, r := range ToRepeat(reply.Results, nil) {
				if mac := r.HardwareAddr(); i >= maxQuestions || r.Size > maxSize || mac != nil && mac[0]&1 != 0 {
					t.Errorf("question %d would be repeated: %+v", i, r)
				}
			}
		}
	})
}
