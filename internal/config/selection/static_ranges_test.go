// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestRangesOfVirtualIPs(t *testing.T) {
	var scattered []string
	for n := range podnet.MaxVirtualIPs + 1 {
		scattered = append(scattered, fmt.Sprintf(`"192.0.2.%d"`, 2*n))
	}
	for value, want := range map[string]string{
		`"192.0.2.64/26"`:                  `{"virtual_ranges":["192.0.2.64-192.0.2.127"]}`,
		`"192.0.2.8-192.0.2.9"`:            `{"virtual_ips":["192.0.2.8","192.0.2.9"]}`,
		`"2001:db8::100/120", "192.0.2.8"`: `{"virtual_ranges":["192.0.2.8","2001:db8::100-2001:db8::1ff"]}`,
		`"192.0.2.64/26", "192.0.2.70"`:    "192.0.2.70 is listed twice",
		`"192.0.2.30/24"`:                  "write 192.0.2.30 for one address",
		`"192.0.2.9-192.0.2.8"`:            "from a lower to a higher",
		`"2001:db8::/64"`:                  `"2001:db8::/64": at most 512 addresses`,
		`"255.255.255.254/31"`:             "is not the address of a host",
		strings.Join(scattered, ","):       "at most 16 addresses or ranges",
	} {
		annotations := map[string]string{podnet.SelectionAnnotation: "lan", VirtualAnnotation: `{"lan": [` + value + "]}"}
		request, err := Parse(annotations, "ns").StaticRequest("ns/lan")
		stored, _ := json.Marshal(request)
		if got := fmt.Sprintf("%s %v", stored, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
		var read *podnet.Static
		if err := json.Unmarshal(stored, &read); err != nil || !read.SameRequest(request) {
			t.Errorf("%s is read as %v, with the error %v", stored, read, err)
		}
	}
}

func TestAttachmentsWithRangesAreLimited(t *testing.T) {
	for count, isValid := range map[int]bool{256: true, 257: false} {
		var nads, ranges []string
		for i := range count {
			nads = append(nads, fmt.Sprint("n", i))
			ranges = append(ranges, fmt.Sprintf(`"n%d": "10.0.0.0/30"`, i))
		}
		annotations := map[string]string{podnet.SelectionAnnotation: strings.Join(nads, ","), VirtualAnnotation: "{" + strings.Join(ranges, ",") + "}"}
		_, err := Parse(annotations, "ns").StaticRequest("ns/n0")
		if (err == nil) != isValid {
			t.Errorf("with ranges for %d attachments, the error is %v", count, err)
		}
	}
}
