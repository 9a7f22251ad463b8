// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

func (w *world) yamlBlocksOf(page string) []string {
	w.t.Helper()
	text := manual.ReadInDefault(w.t, page)
	return yamlBlocks(text)
}

func yamlBlocks(text string) (blocks []string) {
	for _, match := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, match[1])
	}
	return blocks
}

// readGuide returns a guide's text, with the namespace default. For a name such as "appliances.md#Forward packets", the text begins at that heading.
func (w *world) readGuide(guide string) string {
	w.t.Helper()
	file, heading, hasHeading := strings.Cut(guide, "#")
	page := manual.ReadInDefault(w.t, "docs/guides/"+file)
	if !hasHeading {
		return page
	}
	_, text, found := strings.Cut(page, "# "+heading+"\n")
	if !found {
		w.t.Fatalf("%s has no heading %q", file, heading)
	}
	return text
}

// guideText returns the first group of a regular expression's first match in a guide.
func (w *world) guideText(guide, pattern string) string {
	w.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(w.readGuide(guide))
	if match == nil {
		w.t.Fatalf("nothing in %s matches %q", guide, pattern)
	}
	return match[1]
}

// guideBlock returns a guide's first code block in a language.
func (w *world) guideBlock(guide, language string) string {
	w.t.Helper()
	return w.guideText(guide, "```"+language+"\n([^`]*)```")
}

// guideObject returns a guide's first manifest of a kind.
func (w *world) guideObject(guide, kind string) string {
	w.t.Helper()
	return w.guideText(guide, "```yaml\n(apiVersion: .*\nkind: "+kind+"\n[^`]*)```")
}

// guidePod returns a guide's first pod, on the first node.
func (w *world) guidePod(guide string) *corev1.Pod {
	w.t.Helper()
	pod := w.Pod("default", "", 0, "")
	w.must(yaml.UnmarshalStrict([]byte(w.guideObject(guide, "Pod")), pod))
	return pod
}

// guideNetwork returns a guide's first NAD, with the world's plugin type.
func (w *world) guideNetwork(guide string) site.Network {
	w.t.Helper()
	var nad struct {
		Metadata metav1.ObjectMeta
		Spec     struct{ Config string }
	}
	w.must(yaml.Unmarshal([]byte(w.guideObject(guide, "NetworkAttachmentDefinition")), &nad))
	network := site.Network{Namespace: nad.Metadata.Namespace, Name: nad.Metadata.Name}
	w.must(json.Unmarshal([]byte(nad.Spec.Config), &network.Config))
	return network
}

func (w *world) startGuidePod(pod *corev1.Pod, network site.Network) (netns string, addr netip.Prefix) {
	w.t.Helper()
	call := w.prepareAdd(pod, network)
	result := w.callCNI(0, call)
	return call.ContainerID, netip.MustParsePrefix(result.IPs[0].Address.String())
}

// waitForStatusWith waits until status, with these arguments, prints some texts that a guide promises.
func (w *world) waitForStatusWith(args string, texts ...string) {
	w.t.Helper()
	w.eventually(func() string {
		out := w.runReport(0, append(strings.Fields("status "+args), w.sourceFlag)...)
		for _, text := range texts {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
				return fmt.Sprintf("status %s doesn't say %q:\n%s", args, text, out)
			}
		}
		return ""
	})
}

// waitForGuideStatus waits until status, with these arguments, prints what a guide shows.
func (w *world) waitForGuideStatus(guide, args string, await ...string) {
	w.t.Helper()
	w.waitForManual(manual.Output{Page: "docs/guides/" + guide, Command: "kubectl ovn-dhcp status " + args, Await: await})
}
