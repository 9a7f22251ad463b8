//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestForbiddenWrites tries each write that security.md says an account can't make, with a token like the one that kubelet
// gives the account's pod on node n1. TestForms and TestKustomizationMatchesChart carry the results over to kustomize.
func TestForbiddenWrites(t *testing.T) {
	t.Parallel()
	testForbiddenWrites(t, kube.New(t, kube.Options{}))
}

// TestForbiddenWritesOnOldestKubernetes shows that the oldest supported version has what the policies need, such as the node's name in a token.
func TestForbiddenWritesOnOldestKubernetes(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.Long)
	t.Parallel()
	plane := kube.New(t, kube.Options{Oldest: true})
	// This server rejects some rules in the CRDs' files, which the controller then leaves out.
	cluster, err := installation.NewCluster(plane.Admin, namespace, slog.New(slog.DiscardHandler))
	must(t, err)
	must(t, cluster.EnsureCRDs(t.Context()))
	must(t, cluster.EnsureGrantCRD(t.Context()))
	testForbiddenWrites(t, plane)
}

func testForbiddenWrites(t *testing.T, plane *kube.ControlPlane) {
	tried := slices.Sorted(maps.Keys(forbiddenWrites))
	if diff := gocmp.Diff(sets.New(documentedLimits(t)...), sets.New(tried...).Insert(otherKinds)); diff != "" {
		t.Errorf("what the accounts can't do (-security.md +tried):\n%s", diff)
	}
	c := newAccountCluster(t, plane)
	webhook := startWebhook(c)
	for _, form := range []string{inPlace, beside, interconnect} {
		c.install("form=" + form)
		if form == beside {
			webhook.checkWithAndWithout(beforeRecord...)
			c.must(attempt{"controller", "create", configMaps, record(ownAnnotation), ""})
			c.install("form=" + form) // The chart reads the record.
		}
		var attempts []attempt
		for _, limit := range tried {
			attempts = append(attempts, forbiddenWrites[limit](form)...)
		}
		webhook.checkWithAndWithout(attempts...)
		c.checkWritableKinds(form)
		webhook.checkDeletions(form)
	}

	t.Log("An installation that has recorded OVN-Kubernetes' key goes on using it.")
	c.must(attempt{"admin", "update", settings, record(annotation), ""})
	c.install("form=interconnect")
	c.check(
		attempt{"node", "patch", nearPod, annotated(annotation), ""},
		attempt{"controller", "patch", nearPod, annotated(annotation), ""},
		attempt{"controller", "update", settings, record(ownAnnotation), "can't replace the recorded key"},
		attempt{"controller", "update", settings, `data: null`, "can't replace the recorded key"},
	)

	for values, key := range map[string]string{"annotationKey=" + ownAnnotation: ownAnnotation, "controller.args={--annotation-key=" + annotation + "}": annotation} {
		other := map[string]string{annotation: ownAnnotation, ownAnnotation: annotation}[key]
		c.must(attempt{"admin", "update", settings, record(other), ""})
		c.install("form=interconnect," + values)
		c.check(
			attempt{"controller", "update", settings, record(key), ""},
			attempt{"node", "patch", nearPod, annotated(key), ""},
			attempt{"node", "patch", nearPod, annotated(other), "only the annotation " + key},
		)
	}

	c.check(optionalRights("")...)
	c.install("rights.dra=false,rights.kubevirt=false,rights.scheduling=false,updateNetworkStatus=false,controller.args={--plugin-type=lan}")
	c.check(append(optionalRights(byRole),
		attempt{"node", "patch", ownNode, `status: {capacity: {ovn-dhcp-ipam.io/physnet.7: 1}}`, "scheduling are turned off"},
		attempt{"node", "patch", ownNode, annotated("ovn-dhcp-ipam/network-resources"), "scheduling are turned off"},
		attempt{"node", "patch", ownNode, annotated("ovn-dhcp-ipam/node-addresses"), ""},
		attempt{"node", "patch", nearPod, annotated(networkStatus), "of the annotations only"},
		attempt{"controller", "create", nads, generatedNAD("new", "lan"), ""},
		attempt{"controller", "create", nads, generatedNAD("new", "ovn-k8s-cni-overlay"), "of the plugin type lan"},
	)...)
}

// documentedLimits returns the rows of the table in which security.md says what the accounts can't do.
func documentedLimits(t *testing.T) (limits []string) {
	page, err := os.ReadFile("../../docs/operations/security.md")
	must(t, err)
	_, table, _ := strings.Cut(string(page), "| Forbidden write |\n| --- |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, row := range regexp.MustCompile(`(?m)\| ([^|]+) \|$`).FindAllStringSubmatch(table, -1) {
		limits = append(limits, row[1])
	}
	return limits
}

// An attempt is a request of an account. Its body is in YAML, and for an update it has only the changes.
type attempt struct {
	account, verb, path, body string
	// refusal is a part of the error. It is empty for a request that the daemons need, which shows that the others fail for the right reason.
	refusal string
}

// byRole is in the error for a request that no role allows.
const byRole = "cannot "

// accountCluster is an API server with the chart, and with the objects that the attempts aim at.
type accountCluster struct {
	t          *testing.T
	plane      *kube.ControlPlane
	kubeconfig string
	clients    map[string]*kubernetes.Clientset // by the end of the account's name
}

func newAccountCluster(t *testing.T, plane *kube.ControlPlane) *accountCluster {
	must(t, plane.InstallCRDs(t.Context()))
	kubeconfig, err := plane.Kubeconfig("admin", "system:masters")
	must(t, err)
	c := &accountCluster{t, plane, kubeconfig, map[string]*kubernetes.Clientset{"admin": plane.Client}}
	c.must(attempt{"admin", "create", "/api/v1/namespaces", named(namespace), ""})
	for _, object := range targets {
		c.must(attempt{"admin", "create", object.path, object.body, ""})
	}
	c.must(attempt{"admin", "patch", networks + "/applied", `metadata: {managedFields: [{manager: a, operation: Update, apiVersion: k8s.ovn.org/v1,
  fieldsType: FieldsV1, fieldsV1: {"f:spec": {}}}]}`, ""}) // No entry lists its annotation.
	create(t, plane.Client, "default", "near", "n1", "")
	create(t, plane.Client, "default", "far", "n2", "")
	return c
}

// install installs or upgrades the chart, and gets a token for each of its accounts.
func (c *accountCluster) install(values string) {
	t := c.t
	t.Log("With the values", values)
	tool(t, "helm", "upgrade", "--install", "ipam", "chart", "--kubeconfig", c.kubeconfig, "--namespace", namespace, "--set", "services.enabled=true,"+values)
	c.getTokens()
}

func (c *accountCluster) getTokens() {
	t := c.t
	c.clients = map[string]*kubernetes.Clientset{"admin": c.plane.Client}
	accounts, err := c.plane.Client.CoreV1().ServiceAccounts(namespace).List(t.Context(), metav1.ListOptions{})
	must(t, err)
	for _, account := range accounts.Items {
		pod := create(t, c.plane.Client, namespace, strings.ToLower(rand.Text()), "n1", account.Name)
		c.clients[strings.TrimPrefix(account.Name, "ovn-dhcp-ipam-")] = withToken(t, c.plane, pod)
	}
}

// request returns the request of an attempt.
func (c *accountCluster) request(a attempt) *rest.Request {
	body, err := yaml.YAMLToJSON([]byte(a.body))
	must(c.t, err)
	api := c.clients[a.account].RESTClient()
	switch a.verb {
	case "get":
		return api.Get().AbsPath(a.path)
	case "create":
		return api.Post().AbsPath(a.path).Body(body)
	case "patch":
		return api.Patch(types.MergePatchType).AbsPath(a.path).Body(body)
	case "apply":
		return api.Patch(types.ApplyPatchType).AbsPath(a.path).Body(body).Param("fieldManager", "test").Param("force", "true")
	case "apply as kubectl":
		return api.Patch(types.ApplyPatchType).AbsPath(a.path).Body(body).Param("fieldManager", "kubectl")
	case "put":
		return api.Put().AbsPath(a.path).Body(body)
	case "update":
		// The administrator's dry run gives the whole object with the changes.
		whole, err := c.plane.Client.RESTClient().Patch(types.MergePatchType).AbsPath(a.path).Body(body).Param("dryRun", "All").DoRaw(c.t.Context())
		must(c.t, err)
		return api.Put().AbsPath(a.path).Body(whole)
	}
	return api.Delete().AbsPath(a.path)
}

// must makes a request that takes effect.
func (c *accountCluster) must(a attempt) {
	c.t.Helper()
	must(c.t, c.request(a).Do(c.t.Context()).Error())
}

// check makes the attempts as dry runs. The API server applies new roles and policies after a delay, so check waits until
// all attempts have the expected result in one round.
func (c *accountCluster) check(attempts ...attempt) {
	c.t.Helper()
	poll.Eventually(c.t, func() (wrong error) {
		for _, a := range attempts {
			err := c.request(a).Param("dryRun", "All").Do(c.t.Context()).Error()
			if a.verb == "get" && !strings.Contains(fmt.Sprint(err), byRole) {
				err = nil // The cluster need not have the object.
			}
			if (err == nil) != (a.refusal == "") || !strings.Contains(fmt.Sprint(err), a.refusal) {
				wrong = errors.Join(wrong, fmt.Errorf("%s: %s %s: got %v, want %s\n%s", a.account, a.verb, a.path, err, cmp.Or(a.refusal, "success"), a.body))
			}
		}
		return wrong
	})
}

// checkWritableKinds has each account try each kind of write on each resource of the API server, inside and outside the
// installation's namespace. The object's name is one that no role has.
func (c *accountCluster) checkWritableKinds(form string) {
	t := c.t
	_, lists, err := c.plane.Client.ServerGroupsAndResources()
	must(t, err)
	methods := map[string]string{"create": "POST", "update": "PUT", "patch": "PATCH", "delete": "DELETE", "deletecollection": "DELETE"}
	got := map[string]sets.Set[string]{}
	for account, client := range c.clients {
		if account == "admin" {
			continue
		}
		got[account] = sets.New[string]()
		for _, list := range lists {
			prefix := strings.Replace("/apis/"+list.GroupVersion, "/apis/v1", "/api/v1", 1)
			for _, r := range list.APIResources {
				resource, subresource, _ := strings.Cut(r.Name, "/")
				scopes := map[string]string{"": ""}
				if r.Namespaced {
					scopes = map[string]string{"namespaces/default": "", "namespaces/" + namespace: ownNamespace}
				}
				for _, verb := range r.Verbs {
					if methods[verb] == "" || strings.HasPrefix(resource, "selfsubject") { // Every user may ask about itself.
						continue
					}
					name := "other"
					if subresource == "" && (verb == "create" || verb == "deletecollection") {
						name = ""
					}
					for _, scope := range slices.Sorted(maps.Keys(scopes)) {
						err := client.RESTClient().Verb(methods[verb]).AbsPath(path.Join(prefix, scope, resource, name, subresource)).
							Param("dryRun", "All").Do(t.Context()).Error()
						if !strings.Contains(fmt.Sprint(err), byRole+verb) {
							got[account].Insert(verb + " " + r.Name + scopes[scope])
							break
						}
					}
				}
			}
		}
	}
	if diff := gocmp.Diff(writableKinds(form), got); diff != "" {
		t.Errorf("%s: the writes that the roles allow (-want +got):\n%s", form, diff)
	}
}
