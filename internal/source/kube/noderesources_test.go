// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
)

// lateNADs is an API that refuses all requests for some time, and then lists no NADs. It has no watches.
type lateNADs struct {
	refusal int
	until   time.Time
}

func (l lateNADs) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	if time.Now().Before(l.until) || r.URL.Query().Has("watch") {
		w.WriteHeader(l.refusal)
		return w.Result(), nil
	}
	_, err := w.WriteString(`{"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinitionList", "items": []}`)
	return w.Result(), err
}

func TestUnavailableNADsAreLoggedOnce(t *testing.T) {
	for _, refusal := range []int{http.StatusForbidden, http.StatusNotFound} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			server := lateNADs{refusal: refusal, until: time.Now().Add(time.Hour)}
			c := &Client{log: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))}
			c.dynamic = dynamic.NewForConfigOrDie(&rest.Config{Transport: server})
			ctx, cancel := context.WithDeadline(t.Context(), server.until.Add(2*time.Minute))
			defer cancel()
			var synced time.Time
			_ = c.NodeResources("").FollowNADs(ctx, nil, func() {
				synced = time.Now()
				cancel()
			})
			if synced.Before(server.until) || strings.Count(log.String(), "\n") != 1 {
				t.Errorf("status %d: the NADs were read at %v, and the log has:\n%s", refusal, synced, &log)
			}
		})
	}
}
