// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/recording"
)

var gateway = netip.MustParseAddr("192.0.2.1")

// No recording has a silent gateway or a second DHCP server, so the problems are written out here, without their messages.
func TestNodeProblem(t *testing.T) {
	for name, test := range map[string]struct{ stored, adds string }{
		"format 7's dead gateway":  {`"reason":"GatewaySilent","causes":"gateway-down","advisory":true`, `,"silent_peer":"192.0.2.1"`},
		"today's dead gateway":     {`"reason":"GatewaySilent","causes":"gateway-down","advisory":true,"silent_peer":"192.0.2.9"`, ""},
		"gateway that never was":   {`"reason":"GatewaySilent","causes":"wrong-router,gateway-down","advisory":true`, ""},
		"format 9's second server": {`"reason":"DHCPServersDiffer","own":true,"server":"192.0.2.2"`, `,"at_risk":true`},
		"today's second server":    {`"reason":"DHCPServersDiffer","own":true,"server":"192.0.2.2","at_risk":true`, ""},
		"advice on two offers":     {`"reason":"DHCPServersDiffer","advisory":true`, ""},
	} {
		var stored, want entryproblem.Problem
		for p, text := range map[*entryproblem.Problem]string{&stored: test.stored, &want: test.stored + test.adds} {
			if err := json.Unmarshal([]byte("{"+text+"}"), p); err != nil {
				t.Fatal(err)
			}
		}
		if got := NodeProblem(stored, gateway); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func recordedAnnotations(t *testing.T, format int) (annotations []string) {
	for _, pod := range recording.Values[metav1.PartialObjectMetadata](t, format, "objects/pod.*", "api/Pod") {
		for key, value := range pod.Annotations {
			if strings.HasSuffix(key, "/pod-networks") {
				annotations = append(annotations, value)
			}
		}
	}
	return annotations
}

func TestRecordedProblemsAreUnchanged(t *testing.T) {
	for format := 7; format <= recording.Latest; format++ { // Earlier recordings have no problems.
		found := 0
		for _, annotation := range recordedAnnotations(t, format) {
			for _, report := range entryproblem.Node.Read(annotation) {
				for _, p := range report.Problems {
					found++
					if got := NodeProblem(p, gateway); got != p {
						t.Errorf("format %d: %+v has become %+v", format, p, got)
					}
				}
			}
		}
		if found == 0 {
			t.Errorf("format %d has no recorded problem", format)
		}
	}
}

// TestFirstFormatsOfFields checks the formats that the package's comment names against the recordings.
func TestFirstFormatsOfFields(t *testing.T) {
	for field, lastWithout := range map[string]int{"nic": 2, "renews": 2, "source": 4, "findings": 6, "refusal": 7} {
		for format, want := range map[int]bool{lastWithout: false, lastWithout + 1: true} {
			if got := strings.Contains(strings.Join(recordedAnnotations(t, format), ""), `"`+field+`":`); got != want {
				t.Errorf("format %d has the field %s: %t, want %t", format, field, got, want)
			}
		}
	}
}
