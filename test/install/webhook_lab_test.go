//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"

	admissionv1 "k8s.io/api/admission/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// webhook is a site's mutating webhook that is newer than the objects. It sees only dry runs, so no stored object has its changes.
type webhook struct {
	cluster *accountCluster
	mutate  atomic.Pointer[func(*unstructured.Unstructured)]
}

const webhookConfiguration = `
metadata: {name: site}
webhooks:
- name: site.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  timeoutSeconds: 30
  clientConfig: {url: %q, caBundle: %s}
  rules: [{apiGroups: ["*"], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: ["*/*"]}]
  matchConditions:
  - {name: dry-run, expression: request.dryRun}
  # The administrator's patches prepare the accounts' updates.
  - {name: not-a-preparation, expression: 'request.userInfo.username != "admin" || request.name.startsWith("leaving")'}`

func startWebhook(c *accountCluster) *webhook {
	w := &webhook{cluster: c}
	server := httptest.NewTLSServer(w)
	c.t.Cleanup(server.Close)
	authority, err := json.Marshal(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	must(c.t, err)
	c.must(attempt{"admin", "create", "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations", fmt.Sprintf(webhookConfiguration, server.URL, authority), ""})
	return w
}

func (w *webhook) ServeHTTP(out http.ResponseWriter, in *http.Request) {
	var review admissionv1.AdmissionReview
	if err := json.NewDecoder(in.Body).Decode(&review); err != nil {
		http.Error(out, err.Error(), http.StatusBadRequest)
		return
	}
	review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: true}
	object := &unstructured.Unstructured{}
	if mutate := w.mutate.Load(); mutate != nil && object.UnmarshalJSON(review.Request.Object.Raw) == nil {
		(*mutate)(object)
		var operations []map[string]any
		for name, value := range object.Object {
			operations = append(operations, map[string]any{"op": "add", "path": "/" + name, "value": value})
		}
		review.Response.Patch, _ = json.Marshal(operations) // It was decoded from JSON.
		review.Response.PatchType = new(admissionv1.PatchTypeJSONPatch)
	}
	_ = json.NewEncoder(out).Encode(review) // The API server reports a broken answer.
}

// with checks attempts while the webhook changes their objects.
func (w *webhook) with(mutate func(*unstructured.Unstructured), attempts ...attempt) {
	w.cluster.t.Helper()
	w.while(mutate, func() { w.cluster.check(attempts...) })
}

// while calls do while the webhook changes objects.
func (w *webhook) while(mutate func(*unstructured.Unstructured), do func()) {
	c := w.cluster
	c.t.Helper()
	w.mutate.Store(&mutate)
	defer w.mutate.Store(nil)
	poll.Eventually(c.t, func() error {
		probe := attempt{"admin", "create", configMaps, named("leaving"), ""}
		answer, err := c.request(probe).Param("dryRun", "All").DoRaw(c.t.Context())
		if !strings.Contains(string(answer), defaultKey) {
			return fmt.Errorf("the API server doesn't call the webhook yet: %s, %v", answer, err)
		}
		return nil
	})
	do()
}

// checkWithAndWithout checks that the webhook's defaults neither make a policy reject a request, nor let one through.
func (w *webhook) checkWithAndWithout(attempts ...attempt) {
	w.cluster.t.Helper()
	w.cluster.check(attempts...)
	w.with(addDefaults, attempts...)
}

// defaultKey has the namespace's name in it, as the labels of hierarchical namespaces do.
const defaultKey = "site.example.com/" + namespace

func addLabel(object *unstructured.Unstructured, key, value string) {
	labels := map[string]string{key: value}
	maps.Copy(labels, object.GetLabels())
	object.SetLabels(labels)
}

func addDefaults(object *unstructured.Unstructured) {
	addLabel(object, defaultKey, "added")
	annotations := map[string]string{defaultKey: "added"}
	maps.Copy(annotations, object.GetAnnotations())
	object.SetAnnotations(annotations)
	if object.GetDeletionTimestamp() == nil {
		object.SetFinalizers(append(object.GetFinalizers(), defaultKey))
	}
	if strings.HasPrefix(object.GetName(), "network-tests-") || object.GetKind() == "ConfigMap" && object.GetResourceVersion() == "" {
		owner := metav1.OwnerReference{APIVersion: "v1", Kind: "Namespace", Name: namespace, UID: "3"}
		object.SetOwnerReferences(append(object.GetOwnerReferences(), owner))
	}
}

// addForbidden also sets what the policies protect.
func addForbidden(object *unstructured.Unstructured) {
	addDefaults(object)
	addLabel(object, "ovn-dhcp-ipam/serve", "true")
	switch spec, _ := object.Object["spec"].(map[string]any); object.GetKind() {
	case cudn.Kind:
		spec["namespaceSelector"] = map[string]any{"matchLabels": map[string]any{"site": "east"}}
	case "NetworkAttachmentDefinition":
		spec["config"] = `{"type": "macvlan"}`
	case "Pod":
		object.SetAnnotations(map[string]string{annotation: "{}"})
	}
}

// checkDeletions removes finalizers while the webhook changes the objects. Beside OVN-Kubernetes, the administrator stands in for it.
func (w *webhook) checkDeletions(form string) {
	c := w.cluster
	c.t.Helper()
	const (
		pods    = "/api/v1/namespaces/default/pods"
		ours    = `finalizers: [` + cudn.Finalizer + `]`
		both    = `finalizers: [` + cudn.Finalizer + `, a.example/b]`
		release = `metadata: {finalizers: null}`
	)
	alone := "/leaving-" + form
	shared := "/leaving-shared-" + form
	live := "/leaving-later-" + form
	for _, object := range []struct{ path, name, body string }{
		{networks, alone, networkObject(alone[1:], ours)},
		{networks, shared, networkObject(shared[1:], both)},
		{nads, alone, generatedNAD(alone[1:], "ovn-k8s-cni-overlay")},
		{pods, alone, `{metadata: {name: ` + alone[1:] + `, ` + ours + `}, spec: {containers: [{name: c, image: none}]}}`},
	} {
		c.must(attempt{"admin", "create", object.path, object.body, ""})
		c.must(attempt{"admin", "delete", object.path + object.name, "", ""})
	}
	c.must(attempt{"admin", "create", networks, networkObject(live[1:], ours), ""})
	c.must(attempt{"admin", "create", nads, generatedNAD(live[1:], "ovn-k8s-cni-overlay"), ""})
	w.with(addForbidden,
		attempt{"admin", "patch", pods + alone, release, ""},
		attempt{"admin", "patch", pods + alone, annotated("a"), "alone"},
	)
	if form != inPlace {
		w.with(addForbidden,
			attempt{"admin", "patch", networks + alone, release, ""},
			attempt{"admin", "patch", networks + shared, `metadata: {finalizers: [a.example/b]}`, ""},
			attempt{"admin", "patch", nads + live, release, ""},
			attempt{"admin", "patch", networks + live, release, "can't change"},
		)
		return
	}
	const refusal = "only its own finalizer"
	w.with(addDefaults,
		attempt{"controller", "patch", networks + shared, `metadata: {finalizers: [a.example/b]}`, ""},
		attempt{"controller", "patch", networks + shared, `metadata: {finalizers: [a.example/b], labels: {a: b}}`, refusal},
		attempt{"controller", "patch", networks + shared, release, refusal},
		attempt{"controller", "patch", networks + alone, annotated("a"), refusal},
	)
	w.with(addForbidden,
		attempt{"controller", "patch", networks + alone, release, ""},
		attempt{"controller", "patch", networks + live, release, refusal},
	)
	// The controller may not patch a NAD, so it sends the whole object.
	whole, err := c.request(attempt{"admin", "get", nads + alone, "", ""}).DoRaw(c.t.Context())
	must(c.t, err)
	released := strings.Replace(string(whole), `"finalizers":["`+cudn.Finalizer+`"],`, "", 1)
	w.with(addForbidden,
		attempt{"controller", "put", nads + alone, released, ""},
		attempt{"controller", "put", nads + alone, string(whole), "only DHCP networks"},
	)
}

// networkObject returns a ClusterUserDefinedNetwork with further fields of its metadata.
func networkObject(name, metadata string) string {
	return fmt.Sprintf(`{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: %s, %s}, spec: {namespaceSelector: {matchLabels: {a: b}},
  network: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: physnet, ipam: {mode: DHCP}}}}}`, name, metadata)
}
