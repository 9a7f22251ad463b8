// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package plaintext

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestCommandIsNeverDivided(t *testing.T) {
	for whole, message := range map[string]string{
		"kubectl ovn-dhcp release 192.0.2.15 --network lan":                                "ask somebody to run %q",
		"kubectl -n shop annotate --overwrite pod db.1 ovn-dhcp-ipam/skip=true":            "run: %s",
		"virtctl migrate-cancel -n shop db":                                                "run %s, and wait",
		"ovs-vsctl set Open_vSwitch . external_ids:ovn-bridge-mappings=EXISTING,site:br-0": "map it: %s (or ask)",
		`ovn-trace --ct=new lan 'inport == "web" && (arp)'`:                                "run this: %s",
	} {
		prose := strings.Repeat(" größe", 5)
		text := prose + "; " + fmt.Sprintf(message, whole) + ";" + prose
		before, after, _ := strings.Cut(text, whole)
		for limit := 3; limit <= len(text); limit++ {
			for _, got := range []string{Shorten(text, limit), CutEnd(text, limit)} {
				head, tail, _ := strings.Cut(got, omission)
				isLeftOut := strings.HasPrefix(before, head) && strings.HasSuffix(after, tail)
				if len([]rune(got)) > limit || !isLeftOut && !strings.Contains(got, whole) {
					t.Fatalf("with the limit %d: %s", limit, got)
				}
			}
		}
		if got := Wrap("", text, 20); !strings.Contains(got, whole) || strings.Contains(got, prose[1:]) {
			t.Errorf("want the command on one line, and the rest wrapped:\n%s", got)
		}
	}
}

func TestLongPatchStaysWhole(t *testing.T) {
	config := `{"name": "` + strings.Repeat("a", 2*maxString) + `"}`
	for text, isWhole := range map[string]bool{config: true, config + " is wrong": false} {
		document, _ := json.Marshal(text)
		if got := JSON(document); (len(got) == len(document)) != isWhole {
			t.Errorf("%d bytes of %d are left", len(got), len(document))
		}
	}
}
