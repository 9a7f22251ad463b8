// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package release

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestMain leaves the tests only a loopback interface, so that cosign can't reach a public service.
func TestMain(m *testing.M) {
	lab.Main(m, exec.Command("go", "mod", "download", "-C", root+"/deploy/image").Run)
}

const repository = "ovn-dhcp-ipam/ovn-dhcp-ipam"

// TestReleaseCanBeVerified runs the workflow's scripts, and then the manual's commands.
func TestReleaseCanBeVerified(t *testing.T) {
	testenv.Declare(t, testenv.System)
	version := regexp.MustCompile(`(?m)^appVersion: (.+)$`).FindStringSubmatch(read(t, "deploy/chart/Chart.yaml"))[1]
	registry := startRegistry(t)
	signer := startSigningService(t)
	user := shell{t: t, env: append(signer.trust(t),
		"PATH="+kube.ToolPath(t, "helm", "cosign")+":"+os.Getenv("PATH"), "SSL_CERT_FILE="+registry.certificate,
		"DOCKER_CONFIG="+t.TempDir(), "HELM_CONFIG_HOME="+t.TempDir(), "VERSION="+version)}
	workflow := user.in(smallCheckout(t, registry.host)).with(signer.jobEnv(version)...).with("REGISTRY_USERNAME=pusher", "REGISTRY_PASSWORD=secret")
	workflow.run("PLUGIN_PLATFORMS= deploy/release.sh $VERSION")
	publish := workflowStep(t, "release", "deploy/publish.sh")

	workflow.with("GITHUB_REF=refs/heads/main").fails(publish, "has the release "+version)
	workflow.with("ACTIONS_ID_TOKEN_REQUEST_TOKEN=expired").fails(publish, "token")
	if pushed := registry.repositories(t); len(pushed) > 0 {
		t.Fatalf("%s was pushed, although nothing could be signed", pushed)
	}
	workflow.with("REGISTRY_PASSWORD=wrong").fails(publish, "401")
	registry.isPrivate.Store(true)
	workflow.fails(publish, "make it public")
	registry.isPrivate.Store(false)
	workflow.run(publish)

	var verify strings.Builder
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(read(t, "docs/installation/verify.md"), -1) {
		verify.WriteString(block[1])
	}
	download := func() shell {
		folder := t.TempDir()
		must(t, os.CopyFS(folder, os.DirFS(filepath.Join(workflow.dir, "bin/release"))))
		return user.in(folder)
	}
	out := download().run(verify.String())
	for _, want := range []string{"install.yaml: OK", `"gitCommit": "` + releaseCommit, repository + "/actions/runs/7/attempts/1"} {
		if !strings.Contains(out, want) {
			t.Errorf("the manual's commands don't print %q:\n%s", want, out)
		}
	}

	download().fails("echo >>install.yaml\n"+verify.String(), "install.yaml: FAILED")
	download().fails("echo >>install.yaml; sha256sum install.yaml >checksums.txt\n"+verify.String(), "signature")
	download().with("VERSION=v0.0.1").fails(verify.String(), "identity")
	workflow.run(`echo "# changed" >>deploy/chart/values.yaml; helm package deploy/chart --destination bin/changed
		echo secret | helm registry login ` + registry.host + ` --username pusher --password-stdin
		helm push bin/changed/*.tgz oci://` + registry.host + `/ovn-dhcp-ipam/charts`)
	download().fails(verify.String(), "no signatures found")

	workflow.run(publish) // A job is run again after its last step has failed.
	download().run(verify.String())
}

// smallCheckout has the release's scripts with another registry, and programs that do nothing. The real ones take minutes
// to compile, so TestRelease in test/cluster covers them.
func smallCheckout(t *testing.T, registry string) string {
	dir := t.TempDir()
	must(t, os.CopyFS(filepath.Join(dir, "deploy"), os.DirFS(root+"/deploy")))
	const program = "package main\n\nfunc main() {}\n"
	for name, text := range map[string]string{
		"deploy/release.sh":               regexp.MustCompile(`(?m)^image=[^/]+`).ReplaceAllString(read(t, "deploy/release.sh"), "image="+registry),
		"go.mod":                          "module github.com/" + repository + "\n",
		".go-version":                     strings.TrimPrefix(runtime.Version(), "go"),
		".krew.yaml":                      read(t, ".krew.yaml"),
		"LICENSE":                         read(t, "LICENSE"),
		"cmd/ovn-dhcp-ipam/main.go":       program,
		"cmd/ovn-k8s-cni-overlay/main.go": program,
	} {
		must(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o755))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	shell{t: t, dir: dir}.run("git init; git add .; git -c user.name=test -c user.email=test@example.com commit --message=Release")
	return dir
}

// A testRegistry lets only the account "pusher" push. Everybody may pull, unless it is private.
type testRegistry struct {
	host, certificate, storage string
	isPrivate                  *atomic.Bool
}

func startRegistry(t *testing.T) testRegistry {
	const address = "127.0.0.1:5000" // The process has a network namespace of its own.
	dir := t.TempDir()
	r := testRegistry{certificate: filepath.Join(dir, "ca.crt"), storage: filepath.Join(dir, "storage"), isPrivate: new(atomic.Bool)}
	config := fmt.Sprintf("{version: 0.1, storage: {filesystem: {rootdirectory: %q}}, http: {addr: %q, relativeurls: true}}", r.storage, address)
	must(t, os.WriteFile(filepath.Join(dir, "config.yaml"), []byte(config), 0o644))
	server := exec.CommandContext(t.Context(), "docker-registry", "serve", filepath.Join(dir, "config.yaml"))
	server.Env = []string{} // It would take variables that begin with REGISTRY_ for settings.
	must(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // The end of the test has killed it.
	poll.Eventually(t, func() error {
		response, err := http.Get("http://" + address + "/v2/")
		if err != nil {
			return err
		}
		return response.Body.Close()
	})
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	front := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		username, password, _ := request.BasicAuth()
		isPull := request.URL.Path != "/v2/" && (request.Method == http.MethodGet || request.Method == http.MethodHead)
		if (!isPull || r.isPrivate.Load()) && (username != "pusher" || password != "secret") {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		proxy.ServeHTTP(w, request)
	}))
	t.Cleanup(front.Close)
	must(t, os.WriteFile(r.certificate, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw}), 0o644))
	r.host = front.Listener.Addr().String()
	return r
}

func (r testRegistry) repositories(t *testing.T) []string {
	found, err := filepath.Glob(filepath.Join(r.storage, "docker/registry/v2/repositories/*"))
	must(t, err)
	return found
}
