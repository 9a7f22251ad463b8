// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package examples

import (
	"os"
	"path/filepath"
	"testing"
)

const root = "../../"

func filesWithExamples(t *testing.T) (all []string) {
	t.Helper()
	for _, pattern := range []string{"README.md", "docs/*/*.md", "test/*.md", "test/*/*.md", "deploy/*.md", "deploy/examples/*"} {
		files, err := filepath.Glob(root + pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("no files match %s: %v", pattern, err)
		}
		all = append(all, files...)
	}
	return all
}

func examplesIn(t *testing.T, file string) []example {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if filepath.Ext(file) == ".md" {
		return extract(string(data))
	}
	return []example{{1, formatYAML, string(data)}}
}
