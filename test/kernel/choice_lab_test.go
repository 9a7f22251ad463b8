//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kernel

import (
	"cmp"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// versions are the kernels that test/kernel.sh knows, the oldest first.
var versions = []string{"5.10", "6.12"}

// A testCase is one run of a package's tests in the machine.
type testCase struct {
	// pkg is the package's folder, such as ./dhcp.
	pkg string
	// name is the name of the subtest that stands for the case on the host.
	name string
	// pattern is the argument of -test.run.
	pattern string
	// verbose shows the tests' output even if they pass.
	verbose bool
	// needsNewKernel says that the case is about something that the oldest kernel lacks.
	needsNewKernel bool
	// ovn is the version of OVN under which the summary of test/run counts the case, or is "".
	ovn string
}

// casesOf returns a case for each of a package's tests or subtests.
func casesOf(pkg string, names ...string) []testCase {
	var cases []testCase
	for _, name := range names {
		pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$"
		cases = append(cases, testCase{pkg: pkg, name: name, pattern: pattern})
	}
	return cases
}

// onNewKernels marks cases that the oldest kernel can't pass.
func onNewKernels(cases []testCase) []testCase {
	for i := range cases {
		cases[i].needsNewKernel = true
	}
	return cases
}

// casesFor returns those of the cases that run on a kernel.
func casesFor(version string, cases []testCase) []testCase {
	return slices.DeleteFunc(slices.Clone(cases), func(c testCase) bool { return c.needsNewKernel && version == versions[0] })
}

// chooseVersions returns the kernels that the variable KERNEL names.
func chooseVersions(value string) ([]string, error) {
	if value == "" {
		return versions, nil
	}
	if !slices.Contains(versions, value) {
		return nil, fmt.Errorf("KERNEL: %q is not %s", value, strings.Join(versions, " or "))
	}
	return []string{value}, nil
}

// chooseCases returns the cases that the variables PKG and RUN name. Without PKG, RUN narrows the listed cases. With
// PKG, it chooses among all tests of that package, whether they are listed or not.
func chooseCases(listed []testCase, pkg, run string) ([]testCase, error) {
	levels, err := parseLevels(run)
	if err != nil {
		return nil, err
	}
	if pkg != "" {
		if !filepath.IsLocal(pkg) || strings.Contains(pkg, "...") {
			return nil, fmt.Errorf("PKG: %q is not one folder of the checkout, such as ./dhcp", pkg)
		}
		pkg = filepath.Clean(pkg)
		return []testCase{{pkg: "./" + pkg, name: filepath.Base(pkg), pattern: cmp.Or(run, "."), verbose: true}}, nil
	}
	chosen := slices.DeleteFunc(slices.Clone(listed), func(c testCase) bool { return !matches(levels, c.name) })
	if len(chosen) == 0 {
		return nil, fmt.Errorf("RUN: %q matches no case in test/kernel/cases_lab_test.go; to run another test, also set PKG", run)
	}
	return chosen, nil
}

var testDeclaration = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)

// checkPackage returns an error unless the folder that PKG names declares a test that RUN matches. It reads only the
// source, so that a mistyped value is reported before the tests are compiled and a machine boots.
func checkPackage(root fs.FS, pkg, run string) error {
	files, err := fs.Glob(root, filepath.Join(pkg, "*_test.go"))
	if err != nil || len(files) == 0 {
		return fmt.Errorf("PKG: %q is not a folder of the checkout with tests, such as ./dhcp", pkg)
	}
	levels, err := parseLevels(run)
	if err != nil {
		return err
	}
	for _, file := range files {
		source, err := fs.ReadFile(root, file)
		if err != nil {
			return err
		}
		for _, declaration := range testDeclaration.FindAllStringSubmatch(string(source), -1) {
			if matches(levels, declaration[1]) {
				return nil
			}
		}
	}
	return fmt.Errorf("RUN: %q matches no test in %s", run, pkg)
}

// parseLevels returns the patterns that the variable RUN has for a test and for each level of its subtests.
func parseLevels(run string) ([]*regexp.Regexp, error) {
	var levels []*regexp.Regexp
	for part := range strings.SplitSeq(strings.ReplaceAll(run, " ", "_"), "/") {
		level, err := regexp.Compile(part)
		if err != nil {
			return nil, fmt.Errorf("RUN: %q is not a pattern: %w", run, err)
		}
		levels = append(levels, level)
	}
	return levels, nil
}

// matches reports whether each level of a test's name matches the pattern for that level, as with -test.run.
func matches(levels []*regexp.Regexp, name string) bool {
	for i, part := range strings.Split(name, "/") {
		if i < len(levels) && !levels[i].MatchString(part) {
			return false
		}
	}
	return true
}

func TestChooseVersions(t *testing.T) {
	for value, want := range map[string]string{
		"":     "[5.10 6.12] <nil>",
		"6.12": "[6.12] <nil>",
		"6.1":  `[] KERNEL: "6.1" is not 5.10 or 6.12`,
	} {
		if got := fmt.Sprint(chooseVersions(value)); got != want {
			t.Errorf("KERNEL=%s: got %s, want %s", value, got, want)
		}
	}
}

func TestOldestKernelLeavesOutNewFeatures(t *testing.T) {
	cases := slices.Concat(casesOf("./a", "TestOld"), onNewKernels(casesOf("./a", "TestNew")))
	for version, want := range map[string][]testCase{"5.10": cases[:1], "6.12": cases} {
		if got := casesFor(version, cases); !slices.Equal(got, want) {
			t.Errorf("Linux %s: got %v, want %v", version, got, want)
		}
	}
}

func TestChooseCases(t *testing.T) {
	listed := casesOf("./a", "TestVM", "TestPath/with_VLAN", "TestPath/directory")
	for _, c := range []struct{ pkg, run, want, wantErr string }{
		{want: "./a ^TestVM$, ./a ^TestPath$/^with_VLAN$, ./a ^TestPath$/^directory$"},
		{run: "^TestPath$", want: "./a ^TestPath$/^with_VLAN$, ./a ^TestPath$/^directory$"},
		{run: "Path/with VLAN", want: "./a ^TestPath$/^with_VLAN$"},
		{pkg: "b/", run: "TestOther", want: "./b TestOther"},
		{run: "TestOther", wantErr: `RUN: "TestOther" matches no case`},
		{run: "Test(", wantErr: `RUN: "Test(" is not a pattern`},
		{pkg: "./...", wantErr: `PKG: "./..." is not one folder`},
		{pkg: "../b", wantErr: `PKG: "../b" is not one folder`},
	} {
		cases, err := chooseCases(listed, c.pkg, c.run)
		var chosen []string
		for _, each := range cases {
			chosen = append(chosen, each.pkg+" "+each.pattern)
		}
		got := strings.Join(chosen, ", ")
		if got != c.want || !strings.HasPrefix(fmt.Sprint(err), cmp.Or(c.wantErr, "<nil>")) {
			t.Errorf("PKG=%s RUN=%s: got %q and %v, want %q and %q", c.pkg, c.run, got, err, c.want, c.wantErr)
		}
	}
}

func TestCheckPackage(t *testing.T) {
	root := fstest.MapFS{
		"a/a_test.go": {Data: []byte("package a\n\nfunc TestLease(t *testing.T) {}\n\n// func TestGone(t *testing.T) {}\n")},
		"b/b.go":      {Data: []byte("package b\n")},
	}
	for _, c := range []struct{ pkg, run, want string }{
		{"./a", "", "<nil>"},
		{"a/", "^TestLease$/with VLAN", "<nil>"},
		{"./a", "TestGone", `RUN: "TestGone" matches no test in ./a`},
		{"./b", "", `PKG: "./b" is not a folder of the checkout with tests, such as ./dhcp`},
		{"./c", "", `PKG: "./c" is not a folder of the checkout with tests, such as ./dhcp`},
	} {
		if got := fmt.Sprint(checkPackage(root, c.pkg, c.run)); got != c.want {
			t.Errorf("PKG=%s RUN=%s: got %s, want %s", c.pkg, c.run, got, c.want)
		}
	}
}
