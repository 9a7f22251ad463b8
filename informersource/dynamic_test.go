// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package informersource

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

func TestDynamicClientSharesConnection(t *testing.T) {
	// The server answers with an object that describes the request.
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", runtime.ContentTypeJSON)
		fmt.Fprintf(w, `{"apiVersion":"example.com/v1","kind":"Thing","request":"%s, %s, %s"}`, r.URL, r.Header.Get("Authorization"), r.Header.Get("Accept"))
	}))
	defer server.Close()
	things := schema.GroupVersionResource{Group: "example.com", Version: "v1", Resource: "things"}
	for _, prefix := range []string{"", "/clusters/one"} {
		config := &rest.Config{Host: server.URL + prefix, BearerToken: "token", Transport: server.Client().Transport}
		config.ContentType = runtime.ContentTypeProtobuf // as in ovnkube-controller
		client, err := Host{Client: kubernetes.NewForConfigOrDie(config)}.dynamicClient()
		must(t, err)
		thing, err := client.Resource(things).Get(t.Context(), "a", metav1.GetOptions{})
		must(t, err)
		want := prefix + "/apis/example.com/v1/things/a, Bearer token, application/json"
		if got := thing.Object["request"]; got != want {
			t.Errorf("request = %q, want %q", got, want)
		}
	}
}
