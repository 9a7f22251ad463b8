// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package docs

import (
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// waysToDevelopment has the two pages that show developers where to begin, with the beginning of the links that do so.
var waysToDevelopment = map[string]string{"README.md": "CONTRIBUTING.md", "docs/README.md": "docs/development/"}

// TestManualStandsAlone checks that no page for users links to a note for developers or to the code.
func TestManualStandsAlone(t *testing.T) {
	for _, page := range glob(t, "README.md", "docs/README.md", "docs/*/*.md") {
		if !isForUsers(checkout, page) {
			continue
		}
		way, hasWay := waysToDevelopment[page]
		for _, link := range linksOf(t, page) {
			if hasWay && strings.HasPrefix(link, way) {
				continue
			}
			if !isForUsers(checkout, link) {
				t.Errorf("%s links to %s, which is for developers: say on the page what a user needs of it", page, link)
			}
		}
	}
}

func TestLinksToNotesAreFound(t *testing.T) {
	files := fstest.MapFS{"deploy/README.md": {}, "deploy/components/vfio/kustomization.yaml": {}}
	for link, want := range map[string]bool{
		"docs/guides/networks.md#attach-a-pod": true,
		"docs/pictures/localnet.svg":           true,
		"CHANGELOG.md#upgrade":                 true,
		"deploy/examples/lan.yaml":             true,
		"deploy/components/vfio":               true,
		"deploy":                               false,
		"deploy/README.md#monitoring":          false,
		"deploy/valuesdoc/main.go":             false,
		"docs/development/architecture.md":     false,
		"internal/policy/README.md":            false,
		"podnet/annotation.go":                 false,
		"test/security.md":                     false,
		"CONTRIBUTING.md":                      false,
	} {
		if got := isForUsers(files, link); got != want {
			t.Errorf("%s is for users: %v, want %v", link, got, want)
		}
	}
}

// isForUsers reports whether a link leads to the users' part of the manual, to an example or manifest, or to one of the
// users' pages at the checkout's root.
func isForUsers(files fs.FS, link string) bool {
	file, _, _ := strings.Cut(link, "#")
	switch folder, _, _ := strings.Cut(file, "/"); folder {
	case "docs":
		return !strings.HasPrefix(file+"/", "docs/development/")
	case "deploy":
		// GitHub shows a folder's README to whoever opens the folder.
		_, err := fs.Stat(files, path.Join(file, "README.md"))
		hasReadme := err == nil
		return !hasReadme && !slices.Contains([]string{".md", ".go"}, path.Ext(file))
	default:
		return slices.Contains([]string{"README.md", "CHANGELOG.md", "SECURITY.md", "LICENSE"}, file)
	}
}
