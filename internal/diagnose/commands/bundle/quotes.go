// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

// quotation matches the signs that a text quotes what redact removes from the objects: the arguments in a network selection,
// a CNI configuration, or a credential. The errors of Multus and of other plugins do that. Removing the values themselves from
// all files would let a tenant choose words to erase from what the bundle says about others.
var quotation = regexp.MustCompile(`(?i)cni.?args[\\"']*\s*:\s*(?:[\[{"\\]|map\[|\S+:)|StdinData|` +
	`(?:cniVersion|token|password|secret)\\*"\s*:\s*\\*"|(?:token|password)=`)

// hints has a part of each match of quotation, which is too slow for all lines of the logs.
var hints = []string{"args", "stdindata", "cniversion", "token", "password", "secret"}

var credentialField = regexp.MustCompile(`(?i)(?:token|password|secret)$`)

const leftOut = "(left out, because it may hold a secret)"

// withoutQuotation returns a text up to where it begins to quote something that may be secret.
func withoutQuotation(text string) string {
	lower := strings.ToLower(text)
	if !slices.ContainsFunc(hints, func(hint string) bool { return strings.Contains(lower, hint) }) {
		return text
	}
	at := quotation.FindStringIndex(text)
	if at == nil {
		return text
	}
	before, _, _ := strings.Cut(text[:at[0]], "{")
	return before + leftOut
}

// withoutQuotations applies withoutQuotation to all strings of a JSON value, and empties its credentials. It modifies the value.
func withoutQuotations(value any) any {
	switch value := value.(type) {
	case string:
		return withoutQuotation(value)
	case []any:
		for i, element := range value {
			value[i] = withoutQuotations(element)
		}
	case map[string]any:
		for key, field := range value {
			if credentialField.MatchString(key) {
				field = leftOut
			}
			value[key] = withoutQuotations(field)
		}
	}
	return value
}

var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// redactLine applies withoutQuotation to a line of a file, without breaking the file's syntax.
func redactLine(file, line string) string {
	switch {
	case strings.HasPrefix(file, objectFolder): // The function redact has done that, since a string of YAML can span lines.
		return line
	case !strings.HasSuffix(file, ".json"):
		return withoutQuotation(line)
	}
	return jsonString.ReplaceAllStringFunc(line, func(literal string) string {
		var text string
		if json.Unmarshal([]byte(literal), &text) != nil || withoutQuotation(text) == text {
			return literal
		}
		return string(plaintext.JSON([]byte(encode(withoutQuotation(text)))))
	})
}
