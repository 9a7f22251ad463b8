// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package docs

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Benchmark)\w+)\(`)
	// testInCommand matches a pattern that a command gives to go test or make, up to the part for subtests.
	testInCommand = regexp.MustCompile(`(?:-run[ =]|RUN=)['"]?(\^?(?:Test|Fuzz)[A-Z][\w.*$]*)[^\s` + "`]*")
	// testInText matches a test's name. An ellipsis or a subtest's name may follow.
	testInText = regexp.MustCompile(`\b((?:Test|Fuzz|Benchmark)[A-Z]\w*)(…)?(?:/([\w'-]+))?`)
)

// TestNamedTests checks that the tests which any Markdown file names exist, in whichever module and with whichever build tags.
func TestNamedTests(t *testing.T) {
	tests := readTests(t, checkout)
	named := 0
	for _, page := range filesWithSuffix(t, checkout, ".md") {
		for _, m := range mentionsIn(read(t, page)) {
			named++
			if !tests.has(m) {
				t.Errorf("%s names %s, but there is no such test", page, m.text)
			}
		}
	}
	if named < 20 {
		t.Errorf("found only %d places that name a test", named)
	}
}

func TestMadeUpTestsAreFound(t *testing.T) {
	tests := readTests(t, fstest.MapFS{
		"a/a_test.go":      {Data: []byte("func TestStoredData(t *testing.T) {}\n// func TestGone(t *testing.T) {}\n")},
		"a/cases_test.go":  {Data: []byte(`var cases = []string{"two zones"}`)},
		"a/product.go":     {Data: []byte("func TestProduct() {}\n")},
		"module/b_test.go": {Data: []byte("func FuzzReply(f *testing.F) { f.Add(\"elsewhere\") }\n")},
	})
	for page, exists := range map[string]bool{
		"See `TestStoredData`.":              true,
		"See `TestMadeUp`.":                  false,
		"See `TestStored`.":                  false,
		"See `TestGone`.":                    false,
		"See `TestProduct`.":                 false,
		"See `FuzzReply`.":                   true,
		"See `FuzzMadeUp`.":                  false,
		"See `TestStored…`.":                 true,
		"See `TestMadeUp…`.":                 false,
		"See `TestStoredData/two_zones`.":    true,
		"See `TestStoredData/elsewhere`.":    false,
		"go test -run TestStored ./a":        true,
		"go test -run 'TestSt.*Data/^two$'":  true,
		"go test -run 'TestSt.*Leases'":      false,
		"make check RUN='^TestStoredData$'":  true,
		"make check RUN='^TestStored$' # no": false,
	} {
		mentions := mentionsIn(page)
		if len(mentions) != 1 {
			t.Errorf("%s: found %v, want one test", page, mentions)
			continue
		}
		if got := tests.has(mentions[0]); got != exists {
			t.Errorf("%s: the test exists: %v, want %v", page, got, exists)
		}
	}
}

// A mention is a place where a page names a test, or several by a pattern.
type mention struct {
	text    string
	pattern string // a regular expression for the name of the test function
	subtest string
}

func mentionsIn(page string) (mentions []mention) {
	for _, match := range testInCommand.FindAllStringSubmatch(page, -1) {
		mentions = append(mentions, mention{text: match[1], pattern: match[1]})
	}
	for _, match := range testInText.FindAllStringSubmatch(testInCommand.ReplaceAllString(page, ""), -1) {
		m := mention{text: match[0], pattern: "^" + match[1], subtest: match[3]}
		if match[2] == "" {
			m.pattern += "$"
		}
		mentions = append(mentions, m)
	}
	return mentions
}

// testIndex has the test functions of a checkout.
type testIndex struct {
	folders map[string][]string // the folders that have a function, by its name
	sources map[string][]string // the contents of the test files, by folder
}

func readTests(t *testing.T, files fs.FS) testIndex {
	t.Helper()
	index := testIndex{folders: map[string][]string{}, sources: map[string][]string{}}
	for _, file := range filesWithSuffix(t, files, "_test.go") {
		data, err := fs.ReadFile(files, file)
		if err != nil {
			t.Fatal(err)
		}
		folder, source := path.Dir(file), string(data)
		index.sources[folder] = append(index.sources[folder], source)
		for _, match := range testFunction.FindAllStringSubmatch(source, -1) {
			index.folders[match[1]] = append(index.folders[match[1]], folder)
		}
	}
	return index
}

func (index testIndex) has(m mention) bool {
	pattern, err := regexp.Compile(m.pattern)
	if err != nil {
		return false
	}
	hasSubtest := func(folder string) bool { return m.subtest == "" || index.hasString(folder, m.subtest) }
	for name, folders := range index.folders {
		if pattern.MatchString(name) && slices.ContainsFunc(folders, hasSubtest) {
			return true
		}
	}
	return false
}

// hasString reports whether a folder's tests have a subtest's name as a string. Only a run could tell whether that string
// names a subtest. go test shows the spaces of a name as underscores.
func (index testIndex) hasString(folder, subtest string) bool {
	literal := regexp.MustCompile(`"` + strings.ReplaceAll(subtest, "_", "[ _]") + `"`)
	return slices.ContainsFunc(index.sources[folder], literal.MatchString)
}
