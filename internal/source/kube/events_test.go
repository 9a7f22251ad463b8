// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"
)

// TestLastingProblems checks that problems are reported again within half an hour for as long as they last, and never
// many at a time, even if thousands of pods got theirs in the same moment.
func TestLastingProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pods, over = 3000, "pod-0"
		c := &Client{}
		var err error
		if c.API, err = NewAPI(&rest.Config{}, "test"); err != nil {
			t.Fatal(err)
		}
		s := c.NewSource("")
		defer s.events.Shutdown()
		ended, end := context.WithCancel(t.Context())
		end()
		_ = s.Writer.Run(ended) // This ends the goroutines of its queue.
		sent := record.NewFakeRecorder(2 * pods)
		s.recorder = sent
		s.followed["Pod"].changed, s.followed["Pod"].filled = func(string, string) {}, func() {}
		report := func(name string, problems map[string]string) {
			t.Helper()
			if err := s.Report(t.Context(), "Pod", "default", name, problems); err != nil {
				t.Fatal(err)
			}
		}
		var all []any
		for i := range pods {
			all = append(all, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: fmt.Sprint("pod-", i)}})
		}
		if err := s.followed["Pod"].Replace(all, ""); err != nil {
			t.Fatal(err)
		}
		for _, pod := range all {
			name := pod.(*corev1.Pod).Name
			report(name, map[string]string{"PortNotBound": name})
		}
		report(over, nil)
		for range pods + 1 {
			<-sent.Events
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- s.reportAgain(ctx) }()
		defer func() { cancel(); <-done }()

		last, began := map[string]time.Time{}, time.Now()
		late := func(name string) bool {
			at, ok := last[name]
			if !ok {
				at = began
			}
			return time.Since(at) > 31*time.Minute
		}
		for time.Since(began) < 2*time.Hour {
			time.Sleep(time.Second)
			synctest.Wait()
			if n := len(sent.Events); n > int(time.Second/againPause)+1 {
				t.Fatalf("%d Events within a second", n)
			}
			for range len(sent.Events) {
				event := <-sent.Events
				name, ok := strings.CutPrefix(event, "Warning PortNotBound ")
				if !ok || name == over || late(name) {
					t.Fatalf("after %v comes Event %q; the last one was at %v", time.Since(began), event, last[name])
				}
				last[name] = time.Now()
			}
		}
		for _, pod := range all[1:] {
			if name := pod.(*corev1.Pod).Name; late(name) {
				t.Errorf("%s was last reported at %v", name, last[name])
			}
		}
	})
}
