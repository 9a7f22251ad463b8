// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command referencegen writes the manual's reference of Events and errors from the comments in the source code.
//
// events.md comes from the table in internal/finding. errors.md has each CNI error code that the code uses, and
// each error below a comment of this form, where Error is needed only if the statement doesn't contain the message, and
// can be repeated for an error with several wordings:
//
//	// Error: the message, with … for values
//	// Remedy: What the user can do, in Markdown with links relative to docs/reference.
//
// An error that gets a CNI code must have such a comment.
package main

//go:generate go run . ../../..

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"
)

// folders hold the code that can make a CNI call fail, and the node daemon's Events.
var folders = []string{"cmd/ovn-k8s-cni-overlay", "cniserver", "dhcp", "internal/source/kube", "internal/config/nadconfig", "internal/daemonapi/wire", "podnet", "vfio"}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: referencegen MODULE_DIRECTORY")
		os.Exit(2)
	}
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "referencegen:", err)
		os.Exit(1)
	}
}

func run(root string) error {
	pages, err := generate(root)
	if err != nil {
		return err
	}
	for name, text := range pages {
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// generate returns the text of each page, by its path in the module.
func generate(root string) (map[string]string, error) {
	code, err := parseFolders(root)
	if err != nil {
		return nil, err
	}
	codes, codesErr := code.errorCodes()
	messages, messagesErr := code.errorMessages()
	err = errors.Join(codesErr, messagesErr, code.checkEventTypes())
	if err != nil {
		return nil, err
	}
	errorsText, err := errorsPage(codes, messages)
	if err != nil {
		return nil, err
	}
	return map[string]string{
		"docs/reference/events.md": eventsPage(),
		"docs/reference/errors.md": errorsText,
	}, nil
}

// source is parsed Go code.
type source struct {
	positions *token.FileSet
	files     []*ast.File
}

// parseFolders parses the Go files in and below folders, except for tests.
func parseFolders(root string) (source, error) {
	s := source{positions: token.NewFileSet()}
	parse := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(s.positions, path, nil, parser.ParseComments)
		s.files = append(s.files, file)
		return err
	}
	for _, folder := range folders {
		if err := filepath.WalkDir(filepath.Join(root, folder), parse); err != nil {
			return source{}, err
		}
	}
	return s, nil
}

// errorAt returns an error that begins with the position of a node.
func (s source) errorAt(n ast.Node, format string, args ...any) error {
	return fmt.Errorf("%s: %s", s.positions.Position(n.Pos()), fmt.Sprintf(format, args...))
}

// all yields each node of type N.
func all[N ast.Node](s source) iter.Seq[N] {
	return func(yield func(N) bool) {
		for _, file := range s.files {
			for node := range ast.Preorder(file) {
				n, ok := node.(N)
				if ok && !yield(n) {
					return
				}
			}
		}
	}
}
