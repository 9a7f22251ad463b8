// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package spelling finds the key that a misspelt one stands for.
package spelling

import "strings"

// Nearest returns the candidate that word most likely stands for, and false if none is close. Case and
// separators don't count. A word is close if it is the greater part of a candidate, as "vlan" is of "vlanID",
// or if it differs in one letter, or in two for candidates of eight letters and more.
func Nearest(word string, candidates []string) (string, bool) {
	word = normalize(word)
	nearest, least := "", 0
	for _, candidate := range candidates {
		edits, ok := closeness(word, normalize(candidate))
		if ok && (nearest == "" || edits < least) {
			nearest, least = candidate, edits
		}
	}
	return nearest, nearest != ""
}

var separators = strings.NewReplacer("-", "", "_", "", ".", "", " ", "")

func normalize(word string) string {
	return strings.ToLower(separators.Replace(word))
}

func closeness(word, candidate string) (edits int, ok bool) {
	if len(word) >= 4 && 2*len(word) > len(candidate) && strings.HasPrefix(candidate, word) {
		return len(candidate) - len(word), true
	}
	allowed := 1
	if len(candidate) >= 8 {
		allowed = 2
	}
	for edits := range allowed + 1 {
		if within(word, candidate, edits) {
			return edits, true
		}
	}
	return 0, false
}

// within reports whether at most that many edits turn a into b. An edit inserts, deletes or replaces a
// letter, or swaps two neighbors.
func within(a, b string, edits int) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	if a == "" || b == "" {
		return len(a)+len(b) <= edits
	}
	if edits == 0 {
		return false
	}
	swapped := len(a) > 1 && len(b) > 1 && a[0] == b[1] && a[1] == b[0]
	if swapped && within(a[2:], b[2:], edits-1) {
		return true
	}
	return within(a[1:], b, edits-1) || within(a, b[1:], edits-1) || within(a[1:], b[1:], edits-1)
}
