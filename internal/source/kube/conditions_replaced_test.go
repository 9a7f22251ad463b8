// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
)

// A policy can be created under a name while the controller is still removing the previous one of that name.
func TestReportOnDeletedPolicyIsNotAboutItsSuccessor(t *testing.T) {
	writes := make(chan string, 2)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		writes <- string(body)
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(body)
	}))
	defer server.Close()
	config := &rest.Config{Host: server.URL}
	s := ForClients(kubernetes.NewForConfigOrDie(config), dynamic.NewForConfigOrDie(config), slog.New(slog.DiscardHandler)).NewSource("")
	defer s.events.Shutdown()
	defer s.conditions.ShutDown()
	defer s.lasting.ShutDown()
	successor := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "k8s.cni.cncf.io/v1beta1", "kind": kindPolicy, "metadata": map[string]any{"namespace": "ns", "name": "p", "uid": "new"},
	}}
	report := func(problems map[string]string) {
		if err := s.Report(t.Context(), kindPolicy, "ns", "p", problems); err != nil {
			t.Fatal(err)
		}
		s.writeCondition(t.Context(), objectName{kindPolicy, cache.MetaObjectToName(successor)})
	}

	s.SetCompiled(kindPolicy, "ns", "p", nil)
	policies := s.followed[kindPolicy].store
	policies.changed = func(_, _ string) {}
	if err := policies.Add(successor); err != nil {
		t.Fatal(err)
	}
	report(nil)
	if len(writes) > 0 {
		t.Fatalf("a policy that the controller hasn't read got a condition: %s", <-writes)
	}
	s.SetCompiled(kindPolicy, "ns", "p", successor)
	report(map[string]string{"InvalidPolicy": "wrong"})
	if len(writes) != 1 || !strings.Contains(<-writes, `"status":"False"`) {
		t.Error("the invalid policy got no false condition")
	}
}
