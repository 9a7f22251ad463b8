// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package jsonerr

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestExplain(t *testing.T) {
	type Route struct{ Dst string }
	type config struct {
		Route
		MTU     int
		Routes  []Route
		Subnets map[string]string
	}
	long := strings.Repeat("k", 1000)
	for input, want := range map[string]string{
		`{"mtu": "1500"}`:                      `mtu: Invalid value: "1500": must be an integer`,
		`{"Dst": {"a": 1}}`:                    `Dst: Invalid value: {...}: must be a string`,
		`{"Routes": [{"dst": ""}, {"dst":7}]}`: `Routes[1].dst: Invalid value: 7: must be a string`,
		`{"subnets": {"Node.a/b": true}}`:      `subnets.Node.a/b: Invalid value: true: must be a string`,
		`{"subnets": {"` + long + `": 1}}`:     `subnets.` + long[:112] + `: Invalid value: 1: must be a string`,
		`{"subnets": {"10.0.0.1": 5}}`:         `subnets.10.0.0.1: Invalid value: 5: must be a string`,
		`{"Routes": [{}, [1]]}`:                `Routes[1]: Invalid value: [...]: must be an object`,
		`{"mtu": 1, "mtu": 1.50}`:              `mtu: Invalid value: 1.50: must be an integer`,
		`[1]`:                                  `Invalid value: [...]: must be an object`,
		"{\n“mtu”: 1}":                         `invalid JSON at line 2, column 1: invalid character U+201C '“' looking for beginning of object key string`,
		"\ufeff{}":                             `invalid JSON at line 1, column 1: invalid character U+FEFF looking for beginning of value`,
		`{'mtu': 1}`:                           `invalid JSON at line 1, column 2: invalid character '\'' looking for beginning of object key string`,
	} {
		if err := Explain([]byte(input), json.Unmarshal([]byte(input), new(config))); err == nil || err.Error() != want {
			t.Errorf("%.60s: got %v, want %s", input, err, want)
		}
	}
}
