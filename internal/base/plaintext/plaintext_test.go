// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package plaintext

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"sigs.k8s.io/yaml"

	"al.essio.dev/pkg/shellescape"
)

var samples = map[string]string{
	`plain "text" \ größe 网络`:  `plain "text" \ größe 网络`,
	"\x1b[2J\a\r\x00\x7f":      `\x1b[2J\a\r\x00\x7f`,
	"one\nline\tonly":          "one line only",
	"\u009b2J \u202eabc\u2066": `\u009b2J \u202eabc\u2066`,
	"\U000e0041\u2028":         `\U000e0041\u2028`,
	"\xff\x9b\ufffd":           `\xff\x9b` + "\ufffd",
}

func isPlain(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
}

func TestLine(t *testing.T) {
	for text, want := range samples {
		if got := Line(text); got != want {
			t.Errorf("Line(%q) = %q, want %q", text, got, want)
		}
		got := Line("subject: " + strings.Repeat(text, 10000) + ": reason")
		if len(got) > MaxLine || !isPlain(got) || Line(got) != got || !strings.HasPrefix(got, "subject: ") || !strings.HasSuffix(got, ": reason") {
			t.Errorf("a long text of %q becomes %q", text, got)
		}
	}
}

func TestDocumentsKeepTheirValues(t *testing.T) {
	for text := range samples {
		long := strings.Repeat(text, 10000)
		document, err := json.Marshal([]string{text, long})
		if err != nil {
			t.Fatal(err)
		}
		var want, fromJSON, fromYAML []string
		if err := json.Unmarshal(document, &want); err != nil {
			t.Fatal(err)
		}
		asJSON, asYAML := JSON(document), FlowYAML(document)
		if err := json.Unmarshal(asJSON, &fromJSON); err != nil {
			t.Fatal(err)
		}
		if err := yaml.Unmarshal(asYAML, &fromYAML); err != nil {
			t.Fatal(err)
		}
		if !isPlain(string(asJSON)) || !isPlain(string(asYAML)) {
			t.Errorf("%q is not escaped: %.100q, %.100q", text, asJSON, asYAML)
		}
		for _, got := range [][]string{fromJSON, fromYAML} {
			if got[0] != want[0] || len(got[1]) > maxString {
				t.Errorf("%q is read as %q, and its repetition has %d bytes", text, got[0], len(got[1]))
			}
		}
	}
}

func TestCommandIsNeverDivided(t *testing.T) {
	for whole, message := range map[string]string{
		"kubectl ovn-dhcp release 192.0.2.15 --network lan":                                 "ask somebody to run %q",
		"kubectl -n shop annotate --overwrite pod db.1 ovn-dhcp-ipam/skip=true":             "run: %s",
		"virtctl migrate-cancel -n shop db":                                                 "run %s, and wait",
		"ovs-vsctl set Open_vSwitch . external_ids:ovn-bridge-mappings=EXISTING,site:br-0":  "map it: %s (or ask)",
		shellescape.QuoteCommand([]string{"ovn-trace", "--ct=new", "a'; echo b; '", "arp"}): "run this: %s",
		`ovn-trace --ct=new lan 'inport == "web" && (arp)'`:                                 "run this: %s",
	} {
		prose := strings.Repeat(" größe", 5)
		text := prose + "; " + fmt.Sprintf(message, whole) + ";" + prose
		before, after, _ := strings.Cut(text, whole)
		for limit := 3; limit <= len(text); limit++ {
			got := Shorten(text, limit)
			head, tail, _ := strings.Cut(got, omission)
			isLeftOut := strings.HasPrefix(before, head) && strings.HasSuffix(after, tail)
			if len([]rune(got)) > limit || !isLeftOut && !strings.Contains(got, whole) {
				t.Fatalf("with the limit %d: %s", limit, got)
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
