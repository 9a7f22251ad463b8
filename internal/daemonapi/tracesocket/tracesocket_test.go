// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package tracesocket

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// FuzzHandler checks that a question is answered only if it names a pod and a network.
func FuzzHandler(f *testing.F) {
	const valid = `{"namespace":"default","pod":"web","nadKey":"default/lan","physicalNetwork":"physnet","vlan":100}`
	f.Add([]byte(valid))
	f.Add([]byte(`{"namespace":"..","pod":"a/b","nadKey":"x"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		answer := Handler(func(_ context.Context, q evidence.Question) evidence.Node {
			if q.NADKey == "" || strings.Trim(q.Namespace, ".") == "" || strings.Trim(q.Pod, ".") == "" || strings.ContainsAny(q.Namespace+q.Pod, "/%") {
				t.Errorf("%s is answered as %+v", body, q)
			}
			return evidence.Node{}
		})
		w := httptest.NewRecorder()
		answer.ServeHTTP(w, httptest.NewRequest(http.MethodPost, Path, bytes.NewReader(body)))
		if w.Code != http.StatusOK && (w.Code != http.StatusBadRequest || string(body) == valid) {
			t.Errorf("%s: status %d", body, w.Code)
		}
	})
}
