// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package docs checks the links of the manual as GitHub shows it, and the names of tests in all pages. "make docs" checks
// the links of the site.
package docs

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var checkout = os.DirFS("../..")

var (
	codeBlock    = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	markdownLink = regexp.MustCompile(`\]\(([^)]+)\)`)
	heading      = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInAnchor  = regexp.MustCompile(`[^\w -]`)
	// pagePath matches a page of the manual as messages, comments and alerts name it.
	pagePath = regexp.MustCompile(`(?:^|[\s("'` + "`" + `]|ovn-dhcp-ipam/blob/main/)(docs/[\w/-]+\.md(?:#[\w-]+)?)`)
	// headingInWords matches a reference to a heading that has no anchor, and so can't be checked.
	headingInWords = regexp.MustCompile(`[Ss]ee [A-Z][\w' -]* in [\w/-]+\.md`)
)

func TestLinks(t *testing.T) {
	for _, page := range filesWithSuffix(t, checkout, ".md") {
		for _, link := range linksOf(t, page) {
			if err := check(checkout, link); err != nil {
				t.Errorf("%s: %v", page, err)
			}
		}
	}
}

// TestIndex checks that docs/README.md, from which the site's navigation is made, links to every page.
func TestIndex(t *testing.T) {
	links := linksOf(t, "docs/README.md")
	for _, page := range glob(t, "docs/*/*.md") {
		if !slices.Contains(links, page) {
			t.Errorf("docs/README.md has no link to %s", page)
		}
	}
}

// TestPagesAreInFolders checks that no page lies directly in docs/, where the site's navigation would miss it.
func TestPagesAreInFolders(t *testing.T) {
	for _, page := range glob(t, "docs/*.md") {
		if page != "docs/README.md" {
			t.Errorf("%s belongs in a folder", page)
		}
	}
}

// TestReleasedPages checks that the links in the last release's alerts still lead to their pages and headings, even if today's
// code no longer names them.
func TestReleasedPages(t *testing.T) {
	for _, link := range readList(t, "test/docs/testdata/released-pages.txt") {
		if err := check(checkout, link); err != nil {
			t.Errorf("the last release names %s: %v", link, err)
		}
	}
}

// TestNamedPages checks the pages that today's messages, comments, alerts and templates name.
func TestNamedPages(t *testing.T) {
	named := 0
	for _, file := range sourceFiles(t) {
		text := read(t, file)
		if !strings.Contains(text, ".md") {
			continue
		}
		for _, reference := range headingInWords.FindAllString(text, -1) {
			t.Errorf("%s says %q, and has to name the heading as docs/PAGE.md#ANCHOR", file, reference)
		}
		for _, match := range pagePath.FindAllStringSubmatch(text, -1) {
			named++
			link := match[1]
			if err := check(checkout, link); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
	if named < 50 {
		t.Errorf("found only %d places that name a page", named)
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	files := fstest.MapFS{"a.md": {Data: []byte("# The `--form` flag\n\n```\n# A comment\n```\n")}}
	for link, works := range map[string]bool{"a.md": true, "a.md#the---form-flag": true, "a.md#a-comment": false, "b.md": false} {
		if err := check(files, link); (err == nil) != works {
			t.Errorf("%s: error %v, want the link to work: %v", link, err, works)
		}
	}
}

// linksOf returns a page's links into the checkout, as paths from its root.
func linksOf(t *testing.T, page string) (links []string) {
	t.Helper()
	for _, match := range markdownLink.FindAllStringSubmatch(codeBlock.ReplaceAllString(read(t, page), ""), -1) {
		switch link := match[1]; {
		case strings.Contains(link, "://"):
		case strings.HasPrefix(link, "#"):
			links = append(links, page+link)
		default:
			links = append(links, path.Join(path.Dir(page), link))
		}
	}
	return links
}

// check returns an error unless a link's file exists, and has a heading for the link's anchor.
func check(files fs.FS, link string) error {
	file, anchor, hasAnchor := strings.Cut(link, "#")
	if _, err := fs.Stat(files, file); err != nil {
		return fmt.Errorf("link to %s: %w", link, err)
	}
	if !hasAnchor {
		return nil
	}
	text, err := fs.ReadFile(files, file)
	if err != nil {
		return fmt.Errorf("link to %s: %w", link, err)
	}
	if !slices.Contains(anchors(string(text)), anchor) {
		return fmt.Errorf("link to %s: there is no such heading", link)
	}
	return nil
}

// anchors returns the anchors that GitHub makes from a page's headings.
func anchors(page string) (all []string) {
	for _, match := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		anchor := notInAnchor.ReplaceAllString(strings.ToLower(match[1]), "")
		all = append(all, strings.ReplaceAll(anchor, " ", "-"))
	}
	return all
}

// sourceFiles returns the checkout's code, scripts and manifests, without tests.
func sourceFiles(t *testing.T) (files []string) {
	t.Helper()
	extensions := []string{".go", ".sh", ".yaml", ".yml", ".json", ".tpl", ".txt"}
	for _, file := range allFiles(t, checkout, "docs", "testdata") {
		if file == "Makefile" || slices.Contains(extensions, path.Ext(file)) && !strings.HasSuffix(file, "_test.go") {
			files = append(files, file)
		}
	}
	return files
}

func filesWithSuffix(t *testing.T, root fs.FS, suffix string) []string {
	t.Helper()
	return slices.DeleteFunc(allFiles(t, root), func(file string) bool { return !strings.HasSuffix(file, suffix) })
}

// allFiles returns a checkout's files, without the folders of the given names and without what git and make have written.
func allFiles(t *testing.T, root fs.FS, skipped ...string) (files []string) {
	t.Helper()
	skipped = append(skipped, ".git", ".lab", ".cluster", "bin")
	err := fs.WalkDir(root, ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case !entry.IsDir():
			files = append(files, file)
		case slices.Contains(skipped, entry.Name()):
			return fs.SkipDir
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func glob(t *testing.T, patterns ...string) (files []string) {
	t.Helper()
	for _, pattern := range patterns {
		matches, err := fs.Glob(checkout, pattern)
		if err != nil || len(matches) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}
		files = append(files, matches...)
	}
	return files
}

// readList returns the lines of a file after the first, which is a comment.
func readList(t *testing.T, file string) []string {
	t.Helper()
	return strings.Split(strings.TrimSpace(read(t, file)), "\n")[1:]
}

func read(t *testing.T, file string) string {
	t.Helper()
	data, err := fs.ReadFile(checkout, file)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
