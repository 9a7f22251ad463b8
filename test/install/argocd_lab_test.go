//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
)

// TestArgoCDApplication syncs and deletes one application with the chart and the manual's NetworkGrant. The API server and
// the daemon that installs the CRD are real. Argo CD is imitated from its source at 37ee0097.
func TestArgoCDApplication(t *testing.T) {
	t.Parallel()
	for i, form := range []string{"interconnect", "in-place"} {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			app := newArgoApplication(t, form)
			app.probeAddress = fmt.Sprintf("127.0.128.%d:9410", i+1)
			app.sync()
			app.delete()
			grant := app.objects[len(app.objects)-1]
			_, err := app.api.Dynamic.Resource(kube.ResourceOf(grant.GroupVersionKind())).Get(t.Context(), grant.GetName(), metav1.GetOptions{})
			must(app.t, err)
		})
	}
}

// argoApplication is an application of Argo CD in the namespace default, on a cluster that has only Multus' CRD.
type argoApplication struct {
	t       *testing.T
	api     *kube.ControlPlane
	objects []*unstructured.Unstructured
	// probeAddress is where the application's Deployment serves its readiness.
	probeAddress string
}

func newArgoApplication(t *testing.T, form string) *argoApplication {
	app := &argoApplication{t: t, api: kube.New(t, kube.Options{})}
	nadCRD, err := os.ReadFile("../../deploy/crds/k8s.cni.cncf.io_network-attachment-definitions.yaml")
	must(app.t, err)
	must(app.t, app.api.Apply(t.Context(), app.parse(nadCRD)[0]))
	chart := tool(t, "helm", "template", "ipam", "chart", "--include-crds", "--namespace=default", "--set", "form="+form)
	page, err := os.ReadFile("../../docs/installation/kubernetes.md")
	must(app.t, err)
	example := regexp.MustCompile("(?s)## Argo CD\n.*?```yaml\n(.*?)```").FindSubmatch(page)
	if example == nil {
		t.Fatal("docs/installation/kubernetes.md has no example for Argo CD")
	}
	app.objects = slices.Concat(app.parse(chart), app.parse(example[1]))
	return app
}

func (app *argoApplication) parse(manifest []byte) []*unstructured.Unstructured {
	var objects []*unstructured.Unstructured
	for document := range bytes.SplitSeq(manifest, []byte("\n---\n")) {
		var object map[string]any
		must(app.t, yaml.Unmarshal(document, &object))
		if object != nil {
			objects = append(objects, &unstructured.Unstructured{Object: object})
		}
	}
	return objects
}

func hasSyncOption(object *unstructured.Unstructured, option string) bool {
	return slices.Contains(strings.Split(object.GetAnnotations()["argocd.argoproj.io/sync-options"], ","), option)
}

// sync follows Sync and getSyncTasks in gitops-engine/pkg/sync/sync_context.go. Nothing is applied if a kind is unknown,
// unless its object says so. A wave begins when the previous one is healthy, and a failed request is not repeated.
func (app *argoApplication) sync() {
	waves := map[int][]*unstructured.Unstructured{}
	for _, object := range app.objects {
		_, err := app.api.Client.Discovery().ServerResourcesForGroupVersion(object.GetAPIVersion())
		if err != nil && !hasSyncOption(object, "SkipDryRunOnMissingResource=true") {
			app.t.Fatalf("the sync task for %s %s is not valid: %v", object.GetKind(), object.GetName(), err)
		}
		wave, _ := strconv.Atoi(object.GetAnnotations()["argocd.argoproj.io/sync-wave"]) // the default is 0
		waves[wave] = append(waves[wave], object)
	}
	for _, wave := range slices.Sorted(maps.Keys(waves)) {
		for _, object := range waves[wave] {
			must(app.t, app.api.Apply(app.t.Context(), object))
		}
		for _, object := range waves[wave] {
			if object.GetKind() == "Deployment" {
				app.runUntilReady(object.GetName())
			}
		}
	}
}

// runUntilReady runs the command of a Deployment with its service account, and waits until its readiness probe succeeds.
func (app *argoApplication) runUntilReady(name string) {
	deployment, err := app.api.Client.AppsV1().Deployments("default").Get(app.t.Context(), name, metav1.GetOptions{})
	must(app.t, err)
	cmd := shipped.Command(app.t.Context(), filepath.Join(commands(app.t), "ovn-dhcp-ipam"), app.argsOf(deployment)...)
	process, err := lab.StartProcess(cmd, filepath.Join(app.api.Dir, name+".log"))
	must(app.t, err)
	app.t.Cleanup(func() { <-process.Ended })
	probe := deployment.Spec.Template.Spec.Containers[0].ReadinessProbe.HTTPGet
	poll.Eventually(app.t, func() error {
		response, err := http.Get("http://" + app.probeAddress + probe.Path)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("the readiness probe of %s has the status %s", name, response.Status)
		}
		return nil
	})
}

func (app *argoApplication) argsOf(deployment *appsv1.Deployment) []string {
	pod := deployment.Spec.Template.Spec
	kubeconfig, err := app.api.Kubeconfig("system:serviceaccount:default:" + pod.ServiceAccountName)
	must(app.t, err)
	args := []string{pod.Containers[0].Args[0], "--kubeconfig", kubeconfig, "--metrics-bind-address", app.probeAddress}
	if args[0] != "controller" {
		return args
	}
	databases := lab.New(app.t, lab.Options{})
	return append(args, "--form=in-place", "--namespace=default", "--leader-elect-resource-namespace=default",
		"--nb", databases.NB, "--socket", filepath.Join(databases.Dir, "controller.sock"))
}

// delete follows shouldBeDeleted in controller/appcontroller.go.
func (app *argoApplication) delete() {
	for _, object := range app.objects {
		if hasSyncOption(object, "Delete=false") {
			continue
		}
		objects := app.api.Dynamic.Resource(kube.ResourceOf(object.GroupVersionKind())).Namespace(object.GetNamespace())
		must(app.t, objects.Delete(app.t.Context(), object.GetName(), metav1.DeleteOptions{}))
	}
}
