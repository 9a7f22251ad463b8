// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseEndpoints(t *testing.T) {
	const cid = "cid:6ba7b810-9dad-11d1-80b4-00c04fd430c8"
	got, err := ParseEndpoints("unix:/a.sock, tcp:10.0.0.1:6641,tcp:[fd00::1]:6641,ssl:nb.example:6641, " + cid)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"unix:/a.sock", "tcp:10.0.0.1:6641", "tcp:[fd00::1]:6641", "ssl:nb.example:6641"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for _, list := range []string{
		"", "unix:", "unix:relative", "tcp:", "tcp:10.0.0.1", "tcp::6641", "ssl:", "ssl:10.0.0.1", "ssl:10.0.0.1:",
		"udp:10.0.0.1:1", "/a.sock", "unix:/a,", cid, "unix:/a,cid:6ba7", "unix:/a," + cid + "," + cid,
	} {
		if _, err := ParseEndpoints(list); err == nil || !strings.Contains(err.Error(), "OVSDB endpoint") {
			t.Errorf("%q: got error %v", list, err)
		}
	}
}

func TestCheck(t *testing.T) {
	good := newAuthority(t, "ca").issue(t, t.TempDir())
	other := newAuthority(t, "other").issue(t, t.TempDir())
	noPEM := filepath.Join(t.TempDir(), "no.pem")
	if err := os.WriteFile(noPEM, []byte("no PEM"), 0o600); err != nil {
		t.Fatal(err)
	}
	missing := noPEM + ".missing"
	with := func(change func(*TLS)) TLS {
		t := good
		change(&t)
		return t
	}
	for name, tt := range map[string]struct {
		endpoint string
		tls      TLS
		want     []string // parts of the error; nil for no error
	}{
		"no ssl":                  {"unix:/nb,tcp:10.0.0.1:6641", TLS{}, nil},
		"ssl":                     {"ssl:10.0.0.1:6641", good, nil},
		"files that are not used": {"unix:/nb", good, nil},
		"no files":                {"unix:/nb,ssl:10.0.0.1:6641", TLS{}, []string{"no private key is given"}},
		"missing ones, not used":  {"unix:/nb", with(func(t *TLS) { t.PrivateKey = missing }), nil},
		"no key":                  {"ssl:10.0.0.1:6641", with(func(t *TLS) { t.PrivateKey = "" }), []string{"no private key is given"}},
		"no certificate":          {"ssl:10.0.0.1:6641", with(func(t *TLS) { t.Certificate = "" }), []string{"no certificate is given"}},
		"no CA certificate":       {"ssl:10.0.0.1:6641", with(func(t *TLS) { t.CACert = "" }), []string{"no CA certificate is given"}},
		"key is missing":          {"ssl:10.0.0.1:6641", with(func(t *TLS) { t.PrivateKey = missing }), []string{"private key", missing}},
		"certificate is missing":  {"ssl:10.0.0.1:6641", with(func(t *TLS) { t.Certificate = missing }), []string{"certificate", missing}},
		"CA is missing":           {"ssl:10.0.0.1:6641", with(func(t *TLS) { t.CACert = missing }), []string{"CA certificate", missing}},
		"key is no PEM":           {"ssl:10.0.0.1:6641", with(func(t *TLS) { t.PrivateKey = noPEM }), []string{"private key " + noPEM, "PEM"}},
		"certificate is no PEM":   {"ssl:10.0.0.1:6641", with(func(t *TLS) { t.Certificate = noPEM }), []string{"certificate " + noPEM, "PEM"}},
		"CA is no PEM":            {"ssl:10.0.0.1:6641", with(func(t *TLS) { t.CACert = noPEM }), []string{"CA certificate " + noPEM, "PEM"}},
		"key of another":          {"ssl:10.0.0.1:6641", with(func(t *TLS) { t.PrivateKey = other.PrivateKey }), []string{good.Certificate, other.PrivateKey, "match"}},
		"bad endpoint":            {"nb", TLS{}, []string{"endpoint"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Config{Server: Server{Endpoint: tt.endpoint, TLS: tt.tls}, Database: serverDatabase()}.Checked()
			if (err != nil) != (tt.want != nil) {
				t.Fatalf("error %v", err)
			}
			for _, want := range tt.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("error %q does not say %q", err, want)
				}
			}
		})
	}
}
