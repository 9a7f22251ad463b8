// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"k8s.io/client-go/rest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestNodeRestart(t *testing.T) {
	const outage = time.Hour
	usual := NodeSettings{Form: Interconnect}
	first := NodeSettings{Form: Interconnect, AnnotationKey: podnet.OwnAnnotation, ClusterID: "first"}
	other := NodeSettings{Form: Interconnect, AnnotationKey: podnet.Annotation, ClusterID: "first"}
	inPlace := NodeSettings{Form: InPlace, ClusterID: "first"}
	wrongForm := errors.New("wrong form")
	type outcome struct {
		startsWith  NodeSettings
		startsAfter time.Duration
		withoutAPI  bool
		fails       bool
	}
	guess := func(form Form) outcome {
		return outcome{NodeSettings{Form: form, ClusterID: guessedClusterID}, guessPatience, true, true}
	}
	for name, test := range map[string]struct {
		flags                     NodeSettings
		isDamaged, hasAttachments bool
		away                      time.Duration
		answer                    NodeSettings
		err                       error
		want                      outcome
	}{
		"the API has other settings":        {flags: usual, answer: other, want: outcome{startsWith: other}},
		"the form is wrong":                 {flags: usual, err: wrongForm, want: outcome{fails: true}},
		"the API is away":                   {flags: usual, away: outage, answer: first, want: outcome{first, apiPatience, false, false}},
		"it returns with other settings":    {flags: usual, away: outage, answer: other, want: outcome{first, apiPatience, false, true}},
		"it returns, and the form is wrong": {flags: usual, away: outage, err: wrongForm, want: outcome{first, apiPatience, false, true}},
		"a flag now names the recorded key": {flags: NodeSettings{Interconnect, podnet.OwnAnnotation, ""}, away: outage, answer: first, want: outcome{first, apiPatience, false, false}},
		"a flag now names another key":      {flags: NodeSettings{Interconnect, podnet.Annotation, ""}, away: outage, answer: other, want: outcome{other, apiPatience, false, false}},
		"the file is damaged":               {flags: usual, isDamaged: true, hasAttachments: true, away: outage, answer: first, want: guess(Interconnect)},
		"nothing is stored or attached":     {flags: usual, isDamaged: true, away: outage, answer: first, want: outcome{first, outage, false, false}},
		"the form has changed":              {flags: NodeSettings{Form: Beside}, hasAttachments: true, away: outage, err: wrongForm, want: guess(Beside)},
		"the form has changed to in-place":  {flags: inPlace, hasAttachments: true, away: outage, err: wrongForm, want: outcome{fails: true}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := NodeStart{StateDir: t.TempDir(), Configured: usual, Log: slog.New(slog.DiscardHandler)}
				start.Resolve = func(context.Context) (NodeSettings, error) { return first, nil }
				err := start.Run(t.Context(), func(context.Context, NodeSettings, error) error { return nil })
				if test.isDamaged {
					err = errors.Join(err, os.Truncate(filepath.Join(start.StateDir, settingsFile), 10))
				}
				if test.hasAttachments {
					err = errors.Join(err, os.CopyFS(start.StateDir, fstest.MapFS{attachmentsDir + "/pod.json": {}}))
				}
				if err != nil {
					t.Fatal(err)
				}

				began := time.Now()
				start.Configured = test.flags
				start.Resolve = func(ctx context.Context) (NodeSettings, error) {
					if err := backoff.Sleep(ctx, test.away-time.Since(began)); err != nil {
						return NodeSettings{}, endOfWait(ctx, err)
					}
					return test.answer, test.err
				}
				var got outcome
				err = start.Run(t.Context(), func(ctx context.Context, settings NodeSettings, withoutAPI error) error {
					got = outcome{startsWith: settings, startsAfter: time.Since(began), withoutAPI: withoutAPI != nil}
					return backoff.Sleep(ctx, 2*outage)
				})
				got.fails = err != nil
				if got != test.want {
					t.Errorf("got %+v (%v), want %+v", got, err, test.want)
				}
				if stored := start.load(); test.err == nil && (stored == nil || stored.Resolved != test.answer) {
					t.Errorf("stored for the next start: %+v, want %+v", stored, test.answer)
				}
			})
		})
	}
}

// blackHole is a transport that never gets an answer.
type blackHole struct{}

func (blackHole) RoundTrip(request *http.Request) (*http.Response, error) {
	<-request.Context().Done()
	return nil, request.Context().Err()
}

func TestWaitForSilentAPI(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := NewCluster(&rest.Config{Host: "https://api.invalid", Transport: blackHole{}}, "ours", slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		err = c.CheckFormForPlugin(t.Context(), InPlace, "node1", filepath.Join(t.TempDir(), "plugin"))
		if err == nil || !strings.Contains(err.Error(), "api.invalid") || time.Since(began) > firstInstallPatience {
			t.Errorf("a first installation has ended after %v with %v, want an error that names the server", time.Since(began), err)
		}

		var list dependency.List
		go c.AwaitAnnotationKey(dependency.NewContext(t.Context(), &list))
		time.Sleep(requestTimeout + time.Second)
		if failing := list.States().Failing(); len(failing) != 1 || failing[0].Name != dependency.APIRead {
			t.Errorf("failing: %+v, want the API alone", failing)
		}
	})
}
