// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package storedlease

import (
	"strings"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// These are stored data, which later versions have to read.
const (
	storedName = "stored-lease-4a61b1c6aca82f88f318fd0a88ee631a"
	storedText = `{"network":"lan","namespace":"ns","mac":"0a:00:00:00:00:01","physical_network":"physnet","vlan":7,` +
		`"lease":{"address":"192.0.2.5/24","expires":"2000-01-01T01:00:00Z"},"pod_created":"2000-01-01T00:00:00Z"}`
)

func leaseWith(text string) *coordinationv1.Lease {
	return &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: storedName, Annotations: map[string]string{Key: text}}}
}

func TestRecordIsReadWhole(t *testing.T) {
	r, err := decode(leaseWith(storedText))
	if err != nil {
		t.Fatal(err)
	}
	if got := r.encode().Annotations[Key]; got != storedText {
		t.Errorf("the record is written as %s, want %s", got, storedText)
	}
}

func TestInvalidRecords(t *testing.T) {
	for want, text := range map[string]string{
		"unexpected end of JSON":        "",
		`lease.address: "0.0.0.0/24"`:   strings.Replace(storedText, "192.0.2.5", "0.0.0.0", 1),
		`"lan/other/0a:00:00:00:00:01"`: strings.Replace(storedText, `"ns"`, `"other"`, 1),
	} {
		if r, err := decode(leaseWith(text)); err == nil || !strings.Contains(err.Error(), want) || r.Lease != nil {
			t.Errorf("%s gives %+v and %v, want an error with %s", text, r, err, want)
		}
	}
}
