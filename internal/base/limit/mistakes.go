// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"fmt"
	"slices"
	"strings"
)

// Named is how many mistakes a message names. It only counts the further ones.
const Named = 8

// Mistakes collects what is wrong with an input. The zero value has no mistakes.
type Mistakes struct {
	named []error
	count int
}

// Add adds the errors that are not nil. It formats none of them.
func (m *Mistakes) Add(errs ...error) {
	for _, err := range errs {
		if err == nil {
			continue
		}
		m.count++
		if m.count <= Named {
			m.named = append(m.named, err)
		}
	}
}

// Len returns the number of all mistakes.
func (m *Mistakes) Len() int { return m.count }

// Err returns an error that names the first mistakes and counts the rest, or nil if there are none.
func (m *Mistakes) Err() error {
	if m.count == 0 {
		return nil
	}
	messages := withRest(few(m.named, error.Error), m.count)
	return &mistakesError{strings.Join(messages, "; "), slices.Clip(m.named)}
}

type mistakesError struct {
	message string
	named   []error
}

func (e *mistakesError) Error() string   { return e.message }
func (e *mistakesError) Unwrap() []error { return e.named }

// Few returns the first messages of a list, followed by one that counts the rest.
func Few(messages []string) []string {
	return FewOf(messages, func(message string) string { return message })
}

// FewOf is like Few, but formats the items that it names.
func FewOf[T any](items []T, format func(T) string) []string {
	return withRest(few(items, format), len(items))
}

func few[T any](items []T, format func(T) string) (messages []string) {
	for _, item := range items[:min(len(items), Named)] {
		messages = append(messages, format(item))
	}
	return messages
}

func withRest(messages []string, total int) []string {
	if total == len(messages) {
		return messages
	}
	return append(messages, fmt.Sprintf("and %d more", total-len(messages)))
}
