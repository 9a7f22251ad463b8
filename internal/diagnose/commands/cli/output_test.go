// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"bytes"
	"errors"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestDocumentsAreSafeAndKeepTheirValues(t *testing.T) {
	for _, value := range []string{"plain <text>", "two\nlines", "\x1b[2J", "\u202e\u009b\U000e0001"} {
		document, err := formatYAML.encode(map[string]string{"key": value})
		var got map[string]string
		err = errors.Join(err, yaml.Unmarshal(document, &got))
		if err != nil || got["key"] != value || bytes.ContainsAny(document, "\x1b\u202e\u009b\U000e0001") {
			t.Errorf("%q became %q: %v", value, document, err)
		}
	}
}
