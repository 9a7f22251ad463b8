// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestCheckJSONCountsValuesAtAnyDepth(t *testing.T) {
	for text, values := range map[string]int{
		`[]`:                             1,
		`[0, "a,b", null]`:               4,
		`{"a": 1, "a": 2}`:               3,
		`{"a": {"b": [[], {}]}, "c": 1}`: 6,
		`[1, 2, oops, 3, 4]`:             3,
	} {
		if err := CheckJSON("field", text, values); err != nil {
			t.Errorf("%s with a limit of %d: %v", text, values, err)
		}
		if CheckJSON("field", text, values-1) == nil {
			t.Errorf("%s is accepted with a limit of %d", text, values-1)
		}
	}
}

func TestMistakesNameFewAndCountTheRest(t *testing.T) {
	for count, want := range map[int]string{
		1:     "0",
		8:     "0; 1; 2; 3; 4; 5; 6; 7",
		9:     "0; 1; 2; 3; 4; 5; 6; 7; and 1 more",
		10000: "0; 1; 2; 3; 4; 5; 6; 7; and 9992 more",
	} {
		var mistakes Mistakes
		var messages []string
		for i := range count {
			mistakes.Add(nil, fmt.Errorf("%d%.0w", i, io.EOF))
			messages = append(messages, fmt.Sprint(i))
		}
		if err := mistakes.Err(); err.Error() != want || !errors.Is(err, io.EOF) || mistakes.Len() != count {
			t.Errorf("%d mistakes: got %q of %d, want %q", count, err, mistakes.Len(), want)
		}
		if got := strings.Join(Few(messages), "; "); got != want {
			t.Errorf("%d messages: got %q, want %q", count, got, want)
		}
	}
	if err := new(Mistakes).Err(); err != nil {
		t.Errorf("without a mistake: %v", err)
	}
}
