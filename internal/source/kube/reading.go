// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/watchlist"
	"k8s.io/klog/v2"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

const (
	// bookmarkInterval is how often the API server sends a bookmark, if its resource version has moved at all.
	bookmarkInterval = time.Minute
	// shortWatch is the timeout of a watch that has to show soon that it works. A reflector takes less than a second for a fault.
	shortWatch = 2 * time.Second
	// watchLag is how late a bookmark or the end of a watch may come.
	watchLag = 8 * time.Second
	// longestSilence allows for a watch without bookmarks, and for the short one that follows it.
	longestSilence = bookmarkInterval + shortWatch + 2*watchLag
	// refusedSpread spreads the daemons' tries to reach a server that is down.
	refusedSpread = 3 * time.Second
	// listTimeout ends a list that the server, which allows a minute by default, has failed to end.
	listTimeout = 5 * time.Minute
)

// reading reports whether the lists and watches of one reflector work.
//
// An open watch shows nothing, since it may hang. An event does, and so does a watch that the server ends at its timeout.
// A silent watch is therefore resumed with a timeout. That needs no list, and no request at all while bookmarks come.
type reading struct {
	from      cache.ListerWatcher
	kind      string
	use       *dependency.Use
	errSilent error

	// The reflector and its current watch use these fields in turn.
	heard       time.Time // zero after an error
	isQuiet     bool      // the last watch has had no event
	hasBeenRead bool
}

func newReading(kind string, from cache.ListerWatcher, use *dependency.Use) cache.ListerWatcher {
	r := &reading{from: from, kind: kind, use: use, errSilent: fmt.Errorf("watch %s objects: no answer from the API server", kind)}
	use.Expect(longestSilence, r.errSilent)
	return cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{ListWithContextFunc: r.list, WatchFuncWithContext: r.watch}, r)
}

// IsWatchListSemanticsUnSupported passes on whether the reflector may ask for a streaming list.
func (r *reading) IsWatchListSemanticsUnSupported() bool {
	return watchlist.DoesClientNotSupportWatchListSemantics(r.from)
}

func (r *reading) succeed() {
	r.heard = time.Now()
	r.hasBeenRead = true
	r.use.Report(nil)
	r.use.Expect(longestSilence, r.errSilent)
}

func (r *reading) fail(err error) {
	r.heard = time.Time{}
	switch {
	case errors.Is(err, context.Canceled):
	case apierrors.IsResourceExpired(err), apierrors.IsGone(err): // A restarted server answers so, and the reflector lists.
		r.use.Forget()
		r.use.Expect(longestSilence, r.errSilent)
	case apierrors.IsInvalid(err): // The server has no streaming lists, so the reflector asks for a plain one.
		r.use.Expect(longestSilence, r.errSilent)
	case r.isDispensable(err):
		r.use.Forget()
	default:
		r.use.Report(fmt.Errorf("watch %s objects: %w", r.kind, err))
	}
}

// withFailedTries returns a context for one request, whose failures count even while client-go repeats it. The first doesn't,
// because a server refuses the first watch of a custom resource while it fills its cache.
func (r *reading) withFailedTries(ctx context.Context) context.Context {
	hasFailed := false
	return context.WithValue(ctx, onFailedTry{}, func(err error) {
		if hasFailed {
			r.fail(err)
		}
		hasFailed = true
	})
}

// isDispensable reports whether err only says that the installation lacks a CRD, or the rights for an optional feature.
func (r *reading) isDispensable(err error) bool {
	if apierrors.IsNotFound(err) {
		return r.kind != "Pod"
	}
	isOptional := r.kind == v1alpha1.NetworkGrantKind || r.kind == "ClusterUserDefinedNetwork" || r.kind == "Lease"
	return isOptional && !r.hasBeenRead && apierrors.IsForbidden(err)
}

// list ends no error, because the objects stay current only if the watch works too.
func (r *reading) list(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	list, err := cache.ToListerWithContext(r.from).ListWithContext(r.withFailedTries(ctx), options)
	if err != nil {
		r.fail(err)
	}
	return list, err
}

// timeout returns the timeout of the next watch, given the reflector's choice.
func (r *reading) timeout(options metav1.ListOptions) time.Duration {
	isList := options.SendInitialEvents != nil
	switch {
	case !isList && time.Since(r.heard) > shortWatch:
		return shortWatch
	case !isList && r.isQuiet, options.TimeoutSeconds == nil:
		return bookmarkInterval
	}
	return time.Duration(*options.TimeoutSeconds) * time.Second
}

// watch repeats a refused connection, which costs the server nothing. The reflector's own pause would grow to a minute,
// and it would pause again before its list.
func (r *reading) watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	for {
		w, err := r.watchOnce(ctx, options)
		if !utilnet.IsConnectionRefused(err) {
			return w, err
		}
		klog.FromContext(ctx).V(4).Info("can't watch; trying again", "type", r.kind, "err", err)
		if backoff.Sleep(ctx, time.Second+rand.N(refusedSpread)) != nil {
			return nil, err
		}
	}
}

func (r *reading) watchOnce(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	timeout := r.timeout(options)
	options.TimeoutSeconds = new(int64(timeout.Seconds()))
	ctx, cancel := context.WithCancel(ctx)
	// A busy server makes a request wait, and a canceled one would cost it a list.
	unanswered := time.AfterFunc(longestSilence, cancel)
	from, err := cache.ToWatcherWithContext(r.from).WatchWithContext(r.withFailedTries(ctx), options)
	unanswered.Stop()
	if err != nil {
		cancel()
		r.fail(err)
		return nil, err
	}
	// The timeout counts from now, because client-go may have spent it on failed tries, and returned a closed watch.
	w := &checkedWatch{
		events: make(chan watch.Event), cancel: cancel,
		ends: time.Now().Add(timeout - max(timeout/10, time.Second)), patience: min(timeout, bookmarkInterval) + watchLag,
	}
	go r.forward(ctx, from, w)
	return w, nil
}

// forward passes the events of a watch on until it ends, or is silent for too long.
func (r *reading) forward(ctx context.Context, from watch.Interface, to *checkedWatch) {
	defer close(to.events)
	defer from.Stop()
	r.isQuiet = true
	for silence := time.NewTimer(to.patience); ; silence.Reset(to.patience) {
		select {
		case <-ctx.Done():
			return
		case <-silence.C:
			return
		case event, isOpen := <-from.ResultChan():
			if ctx.Err() != nil || !isOpen && time.Now().Before(to.ends) {
				return
			}
			if event.Type == watch.Error {
				r.fail(apierrors.FromObject(event.Object))
			} else {
				r.succeed()
			}
			if !isOpen {
				return
			}
			r.isQuiet = false
			to.events <- event
		}
	}
}

// checkedWatch is the watch that a reflector gets from a reading.
type checkedWatch struct {
	events   chan watch.Event
	cancel   context.CancelFunc
	ends     time.Time // the earliest end that can be due to the timeout
	patience time.Duration
}

// ResultChan implements watch.Interface.
func (w *checkedWatch) ResultChan() <-chan watch.Event { return w.events }

// Stop implements watch.Interface. It returns when the forwarding has ended.
func (w *checkedWatch) Stop() {
	w.cancel()
	for range w.events {
	}
}

// retryReporter is a transport that reveals the failures which client-go hides.
//
// client-go repeats a request up to ten times if the reply has the header Retry-After, or if a read loses its connection.
// If the deadline passes meanwhile, the error doesn't mention those replies. A watch whose connections are all lost even
// ends without an error.
type retryReporter struct{ next http.RoundTripper }

// onFailedTry is the key of a context's func(error), which learns of each failed try that client-go may repeat.
type onFailedTry struct{}

func newRetryReporter(next http.RoundTripper) http.RoundTripper { return retryReporter{next} }

// WrappedRoundTripper lets client-go find the transport's connections.
func (r retryReporter) WrappedRoundTripper() http.RoundTripper { return r.next }

// RoundTrip implements http.RoundTripper.
func (r retryReporter) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx := request.Context()
	sent := time.Now()
	response, err := r.next.RoundTrip(request)
	if err != nil {
		reportFailedTry(ctx, fmt.Errorf("the connection to the API server at %s has failed: %w", request.URL.Host, err))
		return nil, err
	}
	pause, err := strconv.Atoi(response.Header.Get("Retry-After"))
	if err != nil || response.StatusCode < http.StatusTooManyRequests {
		return response, nil
	}
	reportFailedTry(ctx, refusalIn(response))
	nextReply := time.Duration(pause+1)*time.Second + time.Since(sent)
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < nextReply {
		response.Header.Del("Retry-After") // client-go now returns this reply as the error.
	}
	return response, nil
}

func reportFailedTry(ctx context.Context, err error) {
	if report, ok := ctx.Value(onFailedTry{}).(func(error)); ok && ctx.Err() == nil {
		report(err)
	}
}

func refusalIn(response *http.Response) error {
	if response.StatusCode != http.StatusTooManyRequests {
		return fmt.Errorf("the API server answers %s", response.Status)
	}
	err := fmt.Errorf("the API server throttles the requests with %s", response.Status)
	if uid := response.Header.Get(flowcontrolv1.ResponseHeaderMatchedFlowSchemaUID); uid != "" {
		return fmt.Errorf("%w; their FlowSchema has the UID %s", err, uid)
	}
	return err
}
