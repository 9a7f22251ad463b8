// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"
)

// exampleModule has the dependencies of a program that embeds the controller, and takes our modules from the checkout.
const exampleModule = "test/embed"

// ovnKubernetes begins the import paths of OVN-Kubernetes' packages, for which testdata/host.txtar has stand-ins.
const ovnKubernetes = "github.com/ovn-kubernetes/ovn-kubernetes/go-controller/pkg/"

// TestGoExamples compiles the Go programs that the last release's manual shows or links against the checkout.
func TestGoExamples(t *testing.T) {
	t.Parallel()
	examples := lastInterface(t, "examples.txtar", recordExamples)
	if out, err := compileExamples(t, examples); err != nil {
		t.Errorf("%v\n%s", err, out)
	}

	broken := bytes.ReplaceAll(examples, []byte("informersource.Configure("), []byte("informersource.Setup("))
	out, _ := compileExamples(t, broken)
	if got := strings.Count(out, "undefined: informersource.Setup"); got != 3 {
		t.Errorf("the compiler has rejected %d of the 3 examples that call a missing function:\n%s", got, out)
	}
}

// goFileInPage matches a block of the manual that holds a whole Go file.
var goFileInPage = regexp.MustCompile("(?s)```go\n( *package .*?)```")

// recordExamples returns a release's examples, each in a folder of its own.
func recordExamples(t *testing.T, source string) []byte {
	read := func(file string) []byte { return readFile(t, filepath.Join(source, file)) }
	inPage := goFileInPage.FindSubmatch(read("docs/development/embedding.md"))
	if inPage == nil {
		t.Fatal("the page on embedding has no Go file")
	}
	return txtar.Format(&txtar.Archive{Files: []txtar.File{
		{Name: "controllermanager/dhcp.go", Data: bytes.TrimRight(inPage[1], " ")},
		{Name: "embed/main.go", Data: read("test/embed/main.go")},
		{Name: "embed/northbound.go", Data: read("test/embed/northbound.go")},
		{Name: "informers/example.go", Data: read("informersource/example_test.go")},
	}})
}

// compileExamples compiles an archive's packages as if they were below exampleModule, and returns the compiler's messages.
func compileExamples(t *testing.T, archive []byte) (string, error) {
	t.Helper()
	const folder = "released/"
	root, err := filepath.Abs(filepath.Join(checkout, exampleModule))
	must(t, err)
	dir := t.TempDir()
	overlay := map[string]string{}
	var packages []string
	for _, file := range slices.Concat(txtar.Parse(archive).Files, txtar.Parse(readFile(t, "testdata/host.txtar")).Files) {
		text := bytes.ReplaceAll(file.Data, []byte(ovnKubernetes), fmt.Append(nil, module, exampleModule, "/", folder))
		writeFile(t, filepath.Join(dir, file.Name), text)
		overlay[filepath.Join(root, folder, file.Name)] = filepath.Join(dir, file.Name)
		packages = append(packages, "./"+folder+path.Dir(file.Name))
	}
	encoded, err := json.Marshal(map[string]any{"Replace": overlay})
	must(t, err)
	overlayFile := filepath.Join(dir, "overlay.json")
	writeFile(t, overlayFile, encoded)
	// With several packages, go build links and writes no program.
	out, err := goCommand(root, "build", append([]string{"-overlay", overlayFile}, packages...)...).CombinedOutput()
	return string(out), err
}
