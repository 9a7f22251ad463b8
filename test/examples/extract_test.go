// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package examples checks the YAML and JSON examples of the README, docs and deploy/examples.
package examples

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

type format string

const (
	formatYAML format = "yaml"
	formatJSON format = "json"
	// Fragments lack the context that says what they are, so only their syntax is checked.
	fragmentYAML format = "YAML fragment"
	fragmentJSON format = "JSON fragment"
)

type example struct {
	line   int
	format format
	text   string
}

var (
	codeBlock    = regexp.MustCompile("(?ms)^( *)```(\\w*)\n(.*?)^ *```$")
	hereDocument = regexp.MustCompile(`<<-? *['"]?(\w+).*\n`)
	startOfData  = regexp.MustCompile(`^(#.*\n)*(---|[\w-]+:\s|[{\[]\s*["{])`)
	// inlineJSON matches a shell argument, a code span with a value, and a code span with an object's members.
	inlineJSON = regexp.MustCompile("'(\\[?\\{\"[^']*)'|`(\\[?\\{\"[^`]*)`|`(\"[\\w-]+\": [^`]*)`")
	inlineYAML = regexp.MustCompile("`(\\[?\\{\\w+: [^`]*)`")
)

// extract returns the examples of a Markdown page.
func extract(page string) []example {
	var all []example
	lineAt := func(offset int) int { return 1 + strings.Count(page[:offset], "\n") }
	for _, m := range codeBlock.FindAllStringSubmatchIndex(page, -1) {
		indent, language, body := page[m[2]:m[3]], page[m[4]:m[5]], page[m[6]:m[7]]
		body = strings.ReplaceAll("\n"+body, "\n"+indent, "\n")[1:]
		all = append(all, examplesInBlock(lineAt(m[0]), language, body)...)
	}
	for _, m := range inlineJSON.FindAllStringIndex(page, -1) {
		text := page[m[0]+1 : m[1]-1]
		if text[0] == '"' {
			text = "{" + text + "}"
		}
		all = append(all, example{lineAt(m[0]), fragmentJSON, text})
	}
	for _, m := range inlineYAML.FindAllStringIndex(page, -1) {
		all = append(all, example{lineAt(m[0]), fragmentYAML, page[m[0]+1 : m[1]-1]})
	}
	return all
}

func examplesInBlock(line int, language, body string) []example {
	switch {
	case language == "json":
		return []example{{line, formatJSON, body}}
	case language == "yaml", language == "yml":
		return []example{{line, formatYAML, body}}
	case language == "" && (strings.HasPrefix(body, "apiVersion:") || strings.HasPrefix(body, "{")):
		return []example{{line, formatOf(body), body}}
	}
	var all []example
	for _, m := range hereDocument.FindAllStringSubmatchIndex(body, -1) {
		text, _, _ := strings.Cut(body[m[1]:], "\n"+body[m[2]:m[3]]+"\n")
		if startOfData.MatchString(text) {
			all = append(all, example{line, formatOf(text), text})
		}
	}
	return all
}

func formatOf(text string) format {
	if text[0] == '{' || text[0] == '[' {
		return formatJSON
	}
	return formatYAML
}

func TestExtract(t *testing.T) {
	page := strings.ReplaceAll(`1. In a list:
   ~~~yaml
   a:
     b: 1
   ~~~
~~~sh
cat <<'END' | kubectl create -f -
c: 2
END
plugin <<EOF
{"d": 3}
EOF
kubectl patch -p '{"e": 4}' -o jsonpath='{.spec}'
~~~
~~~
apiVersion: v1
~~~
Set ~"f": 5~ or ~{g: 6}~.
`, "~", "`")
	want := []example{
		{2, formatYAML, "a:\n  b: 1\n"},
		{6, formatYAML, "c: 2"},
		{6, formatJSON, `{"d": 3}`},
		{15, formatYAML, "apiVersion: v1\n"},
		{13, fragmentJSON, `{"e": 4}`},
		{18, fragmentJSON, `{"f": 5}`},
		{18, fragmentYAML, "{g: 6}"},
	}
	if got := extract(page); !slices.Equal(got, want) {
		t.Errorf("extract() = %+v, want %+v", got, want)
	}
}
