// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package packed

import (
	"slices"
	"strconv"
	"strings"
)

// A text is split at its quotation marks. A piece that has a digit is a variable, such as an address in a JSON text. The
// text's template has the number of each variable in its place, so similar texts have the same template.

const quote = `"`

// maxCompared limits the search for an equal variable, so that a huge annotation takes no quadratic time.
const maxCompared = 64

// packer makes templates of the texts of one pod, and collects their variables. A repeated variable is stored once.
type packer struct {
	// ownerName is a variable even if it has no digit. A VM's pod has the VM's name in several labels and annotations.
	ownerName string
	variables []string
}

// templateOf returns the template of a text.
func (p *packer) templateOf(text string) string {
	return replacePieces(text, func(piece string) string {
		if !p.isVariable(piece) {
			return piece
		}
		number := slices.Index(p.variables[:min(len(p.variables), maxCompared)], piece)
		if number < 0 {
			number = len(p.variables)
			p.variables = append(p.variables, piece)
		}
		return strconv.Itoa(number)
	})
}

func (p *packer) isVariable(piece string) bool {
	return hasDigit(piece) || piece != "" && piece == p.ownerName
}

// joinedVariables returns the variables so far as one text, for splitVariables.
func (p *packer) joinedVariables() string { return strings.Join(p.variables, quote) }

func splitVariables(joined string) []string { return strings.Split(joined, quote) }

// fillTemplate returns the text from which a template was made.
func fillTemplate(template string, variables []string) string {
	return replacePieces(template, func(piece string) string {
		if !hasDigit(piece) {
			return piece
		}
		number, _ := strconv.Atoi(piece) // a template has no other digits than the variables' numbers
		return variables[number]
	})
}

// replacePieces returns a text in which replace has replaced each piece before, between and after the quotation marks.
func replacePieces(text string, replace func(piece string) string) string {
	if !strings.Contains(text, quote) {
		return replace(text)
	}
	out := make([]byte, 0, 512)
	for piece := range strings.SplitSeq(text, quote) {
		out = append(append(out, replace(piece)...), quote...)
	}
	return string(out[:len(out)-len(quote)])
}

func hasDigit(text string) bool {
	for _, c := range []byte(text) {
		if '0' <= c && c <= '9' {
			return true
		}
	}
	return false
}
