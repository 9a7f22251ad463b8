// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"strings"
	"testing"
)

func TestChooseOVN(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	for _, c := range []struct{ option, env, want, wantErr string }{
		{},
		{option: "/named", env: "newest", want: "/named"},
		{env: "/built", want: "/built"},
		{env: "system"},
		{env: "25.03", wantErr: "run test/ovn25.sh"},
		{env: "26.03", wantErr: "run test/ovn26.sh:"},
		{env: "newest", wantErr: "run test/ovn26.sh newest:"},
		{env: "24.09", wantErr: `LAB_OVN: "24.09"`},
	} {
		t.Setenv(OVNEnv, c.env)
		got, err := chooseOVN(c.option)
		if got != c.want || (err == nil) != (c.wantErr == "") || err != nil && !strings.Contains(err.Error(), c.wantErr) {
			t.Errorf("%s=%s: chooseOVN(%q) = %q, %v, want %q, %q", OVNEnv, c.env, c.option, got, err, c.want, c.wantErr)
		}
	}
}
