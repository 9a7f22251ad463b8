// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubestatus

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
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
	cluster := &oneObject{}
	s := writerFor(t, server, cluster)
	successor := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "k8s.cni.cncf.io/v1beta1", "kind": KindPolicy, "metadata": map[string]any{"namespace": "ns", "name": "p", "uid": "new"},
	}}
	report := func(problems map[string]string) {
		s.SetProblems(KindPolicy, "ns", "p", problems)
		s.writeCondition(t.Context(), objectName{KindPolicy, cache.MetaObjectToName(successor)})
	}

	s.SetCompiled(KindPolicy, "ns", "p", nil)
	cluster.object = successor
	report(nil)
	if len(writes) > 0 {
		t.Fatalf("a policy that the controller hasn't read got a condition: %s", <-writes)
	}
	s.SetCompiled(KindPolicy, "ns", "p", successor)
	report(map[string]string{"InvalidPolicy": "wrong"})
	if len(writes) != 1 || !strings.Contains(<-writes, `"status":"False"`) {
		t.Error("the invalid policy got no false condition")
	}

	rebuilt := successor.DeepCopy() // by a wrapper of the source
	rebuilt.SetUID("")
	s.SetCompiled(KindPolicy, "ns", "p", rebuilt)
	report(nil)
	if len(writes) != 1 || !strings.Contains(<-writes, `"status":"True"`) {
		t.Error("a policy that the controller has read without its UID got no condition")
	}
}
