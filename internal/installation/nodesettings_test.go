// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestNodeRestart(t *testing.T) {
	const outage = time.Hour
	first := NodeSettings{Form: Interconnect, AnnotationKey: podnet.OwnAnnotation, ClusterID: "first"}
	other := NodeSettings{Form: Interconnect, AnnotationKey: podnet.Annotation, ClusterID: "first"}
	wrongForm := errors.New("wrong form")
	type outcome struct {
		startsWith  NodeSettings
		startsAfter time.Duration
		fails       bool
	}
	for name, test := range map[string]struct {
		flags  NodeSettings
		away   time.Duration
		answer NodeSettings
		err    error
		want   outcome
	}{
		"the API has other settings":         {answer: other, want: outcome{startsWith: other}},
		"the form is wrong":                  {err: wrongForm, want: outcome{fails: true}},
		"the API is away":                    {away: outage, answer: first, want: outcome{first, apiPatience, false}},
		"it returns with other settings":     {away: outage, answer: other, want: outcome{first, apiPatience, true}},
		"it returns, and the form is wrong":  {away: outage, err: wrongForm, want: outcome{first, apiPatience, true}},
		"it is away, and a flag has changed": {flags: other, away: outage, answer: other, want: outcome{other, outage, false}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := NodeStart{StateDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
				start.Resolve = func(context.Context) (NodeSettings, error) { return first, nil }
				if err := start.Run(t.Context(), func(context.Context, NodeSettings) error { return nil }); err != nil {
					t.Fatal(err)
				}

				began := time.Now()
				start.Configured = test.flags
				start.Resolve = func(ctx context.Context) (NodeSettings, error) {
					return test.answer, errors.Join(backoff.Sleep(ctx, test.away-time.Since(began)), test.err)
				}
				var got outcome
				err := start.Run(t.Context(), func(ctx context.Context, settings NodeSettings) error {
					got = outcome{startsWith: settings, startsAfter: time.Since(began)}
					return backoff.Sleep(ctx, 2*outage)
				})
				got.fails = err != nil
				if got != test.want {
					t.Errorf("got %+v (%v), want %+v", got, err, test.want)
				}
			})
		})
	}
}
