// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
	"unicode"

	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestTenantsTextStaysText runs the commands on a pod whose networks have hostile names.
func TestTenantsTextStaysText(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	for _, name := range []string{"\x1b[2J\nforged", "\u009b2J\x7f\u202e\U000e0041", strings.Repeat("long", 25000)} {
		key := "shop/" + name
		entries := map[string]any{key: map[string]any{"mac_address": "02:00:00:00:00:01", "ipam_mode": "dhcp"}}
		for _, annotations := range []map[string]string{
			{podnet.Annotation: asciiJSON(t, entries)},
			{podnet.SelectionAnnotation: asciiJSON(t, []any{map[string]any{"name": name}})},
			{podnet.SelectionAnnotation: asciiJSON(t, []any{map[string]any{"name": "lan", "mac": name, "ips": []string{name}}})},
		} {
			pod := fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {namespace: shop, name: web, uid: u1, annotations: %s}, spec: {nodeName: node1}}", asciiJSON(t, annotations))
			dir := writeObjects(t, map[string]string{"web.yaml": pod})
			traceArgs := fmt.Sprintf("trace pod shop/web --node-socket %s/none --controller-socket %[1]s/none", dir)
			for _, command := range []string{traceArgs, traceArgs + " -o json", "status -A", "status -A -o wide", "status -A -o json", "status -A -o yaml"} {
				out, messages := runMain(t, append(strings.Fields(command), "--objects", dir))
				all := out + messages
				isControl := func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }
				if all == "" || len(all) > 30000 || strings.ContainsFunc(all, isControl) || strings.Contains(all, "\nforged") && !strings.HasSuffix(command, "yaml") {
					t.Errorf("%s prints %d bytes: %.600q", command, len(all), all)
				}
				if strings.HasSuffix(command, "json") && out != "" && !json.Valid([]byte(out)) {
					t.Errorf("%s prints invalid JSON: %.600q", command, out)
				}
				isDocument := strings.HasPrefix(command, "status -A -o") && !strings.HasSuffix(command, "wide")
				if isDocument && annotations[podnet.Annotation] != "" && len(name) < 100 {
					checkListedNetwork(t, command, out, key)
				}
			}
		}
	}
}

// checkListedNetwork checks that a program reads the exact name of the only network from the output of status.
func checkListedNetwork(t *testing.T, command, out, want string) {
	t.Helper()
	var list struct{ Items []struct{ Network string } }
	err := json.Unmarshal([]byte(out), &list)
	if strings.HasSuffix(command, "yaml") {
		err = yaml.Unmarshal([]byte(out), &list)
	}
	if err != nil || len(list.Items) != 1 || list.Items[0].Network != want {
		t.Errorf("%s: read %q, %v, want network %q", command, list, err, want)
	}
}

// asciiJSON returns a value as JSON without the characters that YAML doesn't allow in a file.
func asciiJSON(t *testing.T, value any) string {
	t.Helper()
	data, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return strings.NewReplacer("\u009b", `\u009b`, "\x7f", `\u007f`).Replace(string(data))
}

// runMain returns what the program prints on the standard output and on the standard error.
func runMain(t *testing.T, args []string) (out, messages string) {
	t.Helper()
	realArgs, stderr := os.Args, os.Stderr
	defer func() { os.Args, os.Stderr = realArgs, stderr }()
	defer func(usual time.Duration) { progressInterval = usual }(progressInterval)
	progressInterval = time.Hour // The messages must not depend on the machine's speed.
	os.Args = append([]string{Program}, args...)
	messages, _ = printed(t, func() error {
		os.Stderr = os.Stdout
		out, _ = printed(t, func() error {
			Main(Program)
			return nil
		})
		return nil
	})
	return out, messages
}
