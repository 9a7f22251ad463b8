// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"

	yamlv3 "go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	kjson "sigs.k8s.io/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
)

var errTooLarge = fmt.Errorf("the file exceeds the limit of %d MiB; split it", limit.FileBytes>>20)

// readText returns a file as UTF-8. Like kubectl, it follows a byte order mark.
func readText(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, limit.FileBytes+1))
	if err != nil {
		return nil, err
	}
	if len(data) > limit.FileBytes {
		return nil, errTooLarge
	}
	data, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	return data, err
}

// document is a YAML document or a top-level JSON value.
type document struct {
	start, end int // offsets in the file
	line       int // of start
	isJSON     bool
	value      any // nil if it has only comments
	duplicates []duplicate
	err        error
}

// duplicate is a key that a mapping has twice. The last value counts.
type duplicate struct {
	path string
	line int
}

var newline = []byte("\n")

// splitDocuments parses a file. An error in one document doesn't affect the others.
func splitDocuments(text []byte) []document {
	// Without the added newline, YAMLReader drops a last line that exactly fills its buffer.
	reader := utilyaml.NewYAMLReader(bufio.NewReader(io.MultiReader(bytes.NewReader(text), bytes.NewReader(newline))))
	parser := yamlParser{budget: maxExpandedSize}
	var documents []document
	for start, line := 0, 1; ; {
		chunk, err := reader.Read()
		if errors.Is(err, io.EOF) {
			return documents
		}
		if err != nil {
			return append(documents, document{line: line, err: err})
		}
		lines := bytes.Count(chunk, newline)
		end := skipLines(text, start, lines)
		if values, ok := splitJSON(text[:end], start, line); ok {
			documents = append(documents, values...)
		} else {
			doc := document{start: start, end: end, line: line}
			doc.value, doc.duplicates, doc.err = parser.parse(text[start:end], line)
			documents = append(documents, doc)
		}
		start = skipLines(text, end, 1) // the separator
		line += lines + 1
	}
}

// skipLines returns the offset that is n lines further on.
func skipLines(text []byte, offset, n int) int {
	rest := text[offset:]
	for range n {
		_, rest, _ = bytes.Cut(rest, newline)
	}
	return len(text) - len(rest)
}

// splitJSON parses text from start on as a stream of JSON values. ok is false if it is none.
func splitJSON(text []byte, start, line int) (documents []document, ok bool) {
	if !utilyaml.IsJSONBuffer(text[start:]) {
		return nil, false
	}
	decoder := json.NewDecoder(bytes.NewReader(text[start:]))
	for counted := start; ; {
		var raw json.RawMessage
		if err := decoder.Decode(&raw); err != nil {
			return documents, errors.Is(err, io.EOF)
		}
		end := start + int(decoder.InputOffset())
		line += bytes.Count(text[counted:end-len(raw)], newline)
		counted = end - len(raw)
		doc := document{start: counted, end: end, line: line, isJSON: true}
		var strict []error
		strict, doc.err = kjson.UnmarshalStrict(raw, &doc.value, kjson.DisallowDuplicateFields)
		for _, err := range strict {
			if field, ok := errors.AsType[kjson.FieldError](err); ok {
				doc.duplicates = append(doc.duplicates, duplicate{field.FieldPath(), line})
			}
		}
		documents = append(documents, doc)
	}
}

const (
	// maxExpandedSize limits a file with its aliases expanded. The YAML library limits only the number of
	// aliases, so that a small file with a long string could fill any memory.
	maxExpandedSize = 4 * limit.FileBytes
	// nodeSize is what each key and value counts besides its text.
	nodeSize = 16
	// maxDepth also ends an alias that contains itself.
	maxDepth = 200
)

// yamlParser parses the documents of one file.
type yamlParser struct {
	budget int // what is left of maxExpandedSize
}

// parse parses the document that begins at this line of the file.
func (p *yamlParser) parse(text []byte, line int) (any, []duplicate, error) {
	decoder := yamlv3.NewDecoder(bytes.NewReader(text))
	var root yamlv3.Node
	err := decoder.Decode(&root)
	if errors.Is(err, io.EOF) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, shiftLine(err, line)
	}
	if err := decoder.Decode(new(yamlv3.Node)); !errors.Is(err, io.EOF) {
		return nil, nil, errors.New(`text follows the end of the document; check the indentation, end lines with LF or CRLF, and separate objects with a line "---"`)
	}
	if err := p.charge(&root, 0); err != nil {
		return nil, nil, err
	}
	duplicates := appendDuplicates(nil, &root, line)
	var value any
	err = utilyaml.Unmarshal(text, &value)
	return value, duplicates, err
}

// charge takes the expanded size of a node from the budget.
func (p *yamlParser) charge(node *yamlv3.Node, depth int) error {
	p.budget -= nodeSize + len(node.Value)
	if p.budget < 0 {
		return fmt.Errorf("the file's values, with any aliases expanded, exceed the limit of %d MiB", maxExpandedSize>>20)
	}
	if depth > maxDepth {
		return fmt.Errorf("values or aliases are nested more than %d levels deep", maxDepth)
	}
	if node.Alias != nil {
		return p.charge(node.Alias, depth+1)
	}
	for _, child := range node.Content {
		if err := p.charge(child, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// appendDuplicates finds repeated keys. Unlike the library's strict mode, it lets a key override a merged one.
func appendDuplicates(found []duplicate, node *yamlv3.Node, firstLine int) []duplicate {
	seen := map[string]bool{}
	for i, child := range node.Content {
		if node.Kind != yamlv3.MappingNode || i%2 == 1 {
			found = appendDuplicates(found, child, firstLine)
			continue
		}
		if seen[child.Value] {
			found = append(found, duplicate{child.Value, firstLine + child.Line - 1})
		}
		seen[child.Value] = true
	}
	return found
}

var errorLine = regexp.MustCompile(`^yaml: line (\d+): (.*)`)

// shiftLine makes a syntax error count lines from the start of the file.
func shiftLine(err error, firstLine int) error {
	match := errorLine.FindStringSubmatch(err.Error())
	if match == nil {
		return err
	}
	line, _ := strconv.Atoi(match[1]) // digits
	return fmt.Errorf("syntax error near line %d: %s", firstLine+line-1, match[2])
}
