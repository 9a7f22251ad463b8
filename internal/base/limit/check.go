// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"encoding/json/jsontext"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// Check returns an error if a field has more items than its limit. items is their name in the plural, such as "ranges".
func Check(field string, count int, items string, limit int) error {
	if count <= limit {
		return nil
	}
	return fmt.Errorf("%s has %d %s, but the limit is %d", field, count, items, limit)
}

// CheckJSON returns an error if a text has more JSON values than its limit, at any depth. It reads no further than that.
// It leaves a mistake in the syntax to the caller's parser.
func CheckJSON(field, text string, limit int) error {
	if len(text) <= limit {
		return nil
	}
	decoder := jsontext.NewDecoder(strings.NewReader(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for values := 0; values <= limit; {
		parent, tokensBefore := decoder.StackIndex(decoder.StackDepth())
		token, err := decoder.ReadToken()
		if err != nil {
			return nil
		}
		isKeyOrEnd := parent == '{' && tokensBefore%2 == 0 || token.Kind() == ']'
		if !isKeyOrEnd {
			values++
		}
	}
	return fmt.Errorf("%s has too many JSON values: the limit is %d", field, limit)
}

// Selector converts a label selector, unless it is invalid or has more than SelectorTerms terms.
func Selector(field string, selector *metav1.LabelSelector) (labels.Selector, error) {
	terms := len(selector.MatchLabels) + len(selector.MatchExpressions)
	for _, e := range selector.MatchExpressions {
		terms += len(e.Values)
	}
	if err := Check(field, terms, "labels, expressions and values", SelectorTerms); err != nil {
		return nil, err
	}
	converted, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", field, err)
	}
	return converted, nil
}
