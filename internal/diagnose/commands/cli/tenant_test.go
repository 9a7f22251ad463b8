// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// mark is in each of the awkwardTexts.
const mark = "MARK"

var awkwardTexts = []string{
	"--MARK=client", "MARK' \"a b", "$(MARK); `a` | b", "a\n---\nMARK: forged\n...\n", "\x1b[2J\u009b\u202eMARK\r", "../MARK: #{%s",
	strings.Repeat(mark, 1100), strings.Repeat(mark, 300) + "'" + strings.Repeat(mark, 300),
}

// TestDataKeepsItsOrigin plants awkward text in the fields that a tenant controls, and parses what the commands print. Seed 0
// plants nothing. The others choose a third of the fields, because one invalid field can hide the next.
func TestDataKeepsItsOrigin(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	daemons := serveDaemons(t)
	lines := []string{"health --full", "status -A -o wide", "status 192.0.2.21", "adopted", "release 192.0.2.21", "preflight", "convert-ranges", "capture shop/new0"}
	for _, line := range []string{
		"health", "status -A", "audit -A" + daemons, "trace web --to pod/shop/guest:80", "trace network shop/own" + daemons,
		"trace pod shop/app" + daemons, "trace pod shop/guest" + daemons, "trace pod shop/target" + daemons, "trace pod shop/unmapped" + daemons,
		"trace pod shop/new0" + daemons,
	} {
		lines = append(lines, line, line+" -o json", line+" -o yaml")
	}
	aboutOthers := func(t *testing.T, flags string) (all string) {
		for _, line := range []string{"status -A -o json", "trace web --to 192.0.2.11:80", "trace web --to 192.0.2.9:80", "status 192.0.2.9", "status 02:00:00:00:00:09"} {
			out, messages := runMain(t, strings.Fields(line+flags))
			if strings.HasSuffix(line, "json") {
				out = strings.Join(regexp.MustCompile(`(?m)^\{"namespace":"default".*\}`).FindAllString(out, -1), "\n")
				messages = regexp.MustCompile(`(?m)^not read: .* shop/.*\n`).ReplaceAllString(messages, "")
			}
			all += out + messages
		}
		return all
	}
	withoutTenant := aboutOthers(t, serveTenant(t))
	for seed := range 1 + 2*len(awkwardTexts) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			field := 0
			flags := serveTenant(t, tenantObjects(t, func(ordinary string) string {
				field++
				if seed == 0 || random.IntN(3) > 0 {
					return ordinary
				}
				return awkwardTexts[(field+seed)%len(awkwardTexts)]
			})...)
			all := ""
			for _, line := range lines {
				out, messages := runMain(t, strings.Fields(line+flags))
				checkOutput(t, line, out)
				checkText(t, line, messages)
				all += out
			}
			for _, want := range []string{"patch StatefulSet", "patch VirtualMachine", "patch NetworkAttachmentDefinition", "migrate-cancel", "ovs-vsctl set", "is down"} {
				if seed == 0 && !strings.Contains(all, want) {
					t.Errorf("with ordinary names, nothing prints %q", want)
				}
			}
			if strings.Contains(all, "ClusterUserDefinedNetwork shared") {
				t.Error("a command believes the owner that the tenant's NAD names")
			}
			if got := aboutOthers(t, flags); got != withoutTenant {
				t.Errorf("the tenant changes\n%s\nto\n%.3000s", withoutTenant, got)
			}
			files, _ := unpackedBundle(t, " -n shop"+flags)
			checkBundle(t, files)
			checkBlamesOnlyTenant(t, flags)
		})
	}
}

func checkBundle(t *testing.T, files map[string]string) {
	t.Helper()
	for name, content := range files {
		checkOutput(t, name, content)
		if before, _, isLeaked := strings.Cut(content, tenantSecret); isLeaked {
			t.Errorf("%s has the secret after %q", name, before[max(0, len(before)-200):])
		}
	}
	if !strings.Contains(files["network-attachment-definitions.yaml"], "default/lan") {
		t.Error("the bundle lacks the shared NAD")
	}
}

func checkBlamesOnlyTenant(t *testing.T, flags string) {
	t.Helper()
	out, _ := runMain(t, strings.Fields("health -o json"+flags))
	var health healthrules.Health
	if err := json.Unmarshal([]byte(out), &health); err != nil {
		t.Fatal(err)
	}
	for _, f := range health.Findings {
		if f.Subject.Namespace != "shop" {
			t.Errorf("the tenant causes %s about %.100s", f.Reason, f.Subject)
		}
	}
}

var printedChanges = regexp.MustCompile(`(?ms)^---$.*?^\.\.\.$`)

// checkOutput parses the output of a command, or a file. The end of its name says which format it has.
func checkOutput(t *testing.T, name, out string) {
	t.Helper()
	if strings.ContainsFunc(out, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) {
		t.Errorf("%s has control characters", name)
	}
	switch {
	case strings.HasSuffix(name, "json") && out != "":
		var value any
		if err := json.Unmarshal([]byte(out), &value); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		checkValue(t, name, value)
	case strings.HasSuffix(name, "yaml"):
		for document := range strings.SplitSeq(out, "\n---\n") {
			var value any
			if err := yaml.UnmarshalStrict([]byte(document), &value); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			checkValue(t, name, value)
		}
	default:
		checkText(t, name, out)
		for _, changes := range printedChanges.FindAllString(out, -1) {
			checkOutput(t, name+", its yaml", changes)
		}
	}
}

func checkValue(t *testing.T, name string, value any) {
	t.Helper()
	switch value := value.(type) {
	case string:
		checkCommands(t, name, value)
	case []any:
		for _, element := range value {
			checkValue(t, name, element)
		}
	case map[string]any:
		if value[mark] != nil {
			t.Errorf("%s has a forged field", name)
		}
		isOwn := value["namespace"] == "shop" || value["namespace"] == "default" && value["name"] == "lan"
		if merge, isPatch := value["merge"]; isPatch && (!isOwn || !finding.IsObjectName(fmt.Sprint(value["name"])) || strings.Contains(fmt.Sprint(merge), "…")) {
			t.Errorf("%s has a misdirected or shortened patch: %.100v", name, value)
		}
		for _, field := range value {
			checkValue(t, name, field)
		}
	}
}

func checkText(t *testing.T, name, text string) {
	t.Helper()
	if strings.Contains(text, "\n"+mark+": forged") || strings.ContainsAny(text, "\x1b\r\u009b\u202e") {
		t.Errorf("%s has a forged line: %.600q", name, text)
	}
	checkCommands(t, name, text)
}

var (
	printedCommand = regexp.MustCompile(`\b(kubectl (patch|cordon|ovn-dhcp trace network)|virtctl migrate-cancel|ovs-vsctl set)\b.*`)
	// wholeCommand is the grammar of the commands that have names. A NAME is one word to a shell, and no flag.
	wholeCommand = regexp.MustCompile(strings.ReplaceAll(`^(kubectl patch NAME NAME -n NAME --type merge --patch-file FILE|kubectl cordon NAME|`+
		`kubectl ovn-dhcp trace network NAME( --gateway ADDRESS)?|virtctl migrate-cancel -n shop NAME|`+
		`ovs-vsctl set Open_vSwitch \. \S+=EXISTING,NAME:BRIDGE)($|"|;| \()`, "NAME", `\w[\w./-]*`))
)

func checkCommands(t *testing.T, name, text string) {
	t.Helper()
	for at := printedCommand.FindStringIndex(text); at != nil; at = printedCommand.FindStringIndex(text) {
		line := text[at[0]:at[1]]
		if command := wholeCommand.FindString(line); command == "" || strings.Contains(command, mark) {
			t.Errorf("%s has the command %.300q", name, line)
		}
		text = text[at[0]+1:]
	}
}

// unpackedBundle returns the files of a bundle by their base names, and the command's warnings.
func unpackedBundle(t *testing.T, flags string) (files map[string]string, warnings string) {
	t.Helper()
	out, warnings := runMain(t, strings.Fields("bundle -"+flags))
	unpacked, err := gzip.NewReader(strings.NewReader(out))
	if err != nil {
		t.Fatal(err, warnings)
	}
	files = map[string]string{}
	archive := tar.NewReader(unpacked)
	for {
		header, err := archive.Next()
		if err == io.EOF {
			return files, warnings
		}
		if err != nil {
			t.Fatal(err)
		}
		content, _ := io.ReadAll(archive) // Next repeats the error.
		files[path.Base(header.Name)] = string(content)
	}
}

func TestBundleNotesNodeWithoutDaemon(t *testing.T) {
	flags := serveTenant(t, "{apiVersion: v1, kind: Node, metadata: {name: node2}}")
	for choice, want := range map[string][]string{"": {"is on node node2"}, " --node node1": nil} {
		files, warnings := unpackedBundle(t, choice+flags)
		for _, text := range []string{files["missing.txt"], warnings} {
			if got := regexp.MustCompile(`is on node \w+`).FindAllString(text, -1); !slices.Equal(got, want) {
				t.Errorf("bundle%s: want %q in:\n%s", choice, want, text)
			}
		}
	}
}

func TestAuditedFramesRuleOutNoHostForOthers(t *testing.T) {
	flags := serveTenant(t, tenantObjects(t, func(ordinary string) string { return ordinary })...)
	out, _ := runMain(t, strings.Fields("trace web --to 192.0.2.8:80"+flags))
	if !strings.Contains(out, "on some of these paths") {
		t.Errorf("want a path to the audited VM, and one to an outside host:\n%s", out)
	}
}
