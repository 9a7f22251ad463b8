# Everything that a target needs it installs or builds itself.

SHELL := /bin/bash
export GOTOOLCHAIN := auto
export PATH := $(PATH):/usr/sbin:/sbin

include test/container/container.mk
# The rest of this file applies unless the targets run in a container, where another make reads it.
ifeq ($(engine),)

BIN := bin
# The demo and the cluster keep their files in the checkout. In a container they keep them in a volume, to which the checkout gets links.
LAB_STATE ?= $(CURDIR)
LAB := $(LAB_STATE)/.lab
CLUSTER := $(LAB_STATE)/.cluster
link = test "$(LAB_STATE)" = "$(CURDIR)" || ln -sfT "$(LAB_STATE)/$(1)" $(1)
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
ACTIONLINT := github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.11.0
# Builds and tests are short of processor time, not of memory. With this, the compiler, the linters, the tests and the Go
# programs that they start, such as kube-apiserver, collect garbage less often.
LESS_GC := GOGC=400
# Compiling the dependencies takes minutes, so there are only three configurations, each shared by all targets that use it.
# With -trimpath, checkouts in different folders share them too. No target keeps the information for a debugger.
# SHIPPED is what users run and the benchmarks measure, and deploy/image has the same flags. grpcnotrace leaves out
# templates, for which the linker would keep all exported methods.
SHIPPED := CGO_ENABLED=0 $(LESS_GC) GOFLAGS="$$(go env GOFLAGS) -trimpath -tags=grpcnotrace -gcflags=all=-dwarf=false"
GO_BUILD := $(SHIPPED) go build -ldflags '-s -w'
# STATIC and RACE are for the demo, the tests and the linters. In our packages and the largest dependencies they don't inline
# functions, which would cost the compiler more time than it saves the tests. The patterns must be import paths: the pattern
# "std" misses the packages that only tests import, and Go then compiles everything twice. TEST_TAGS is testenv.Tags.
TEST_TAGS := grpcnotrace,faultinjection
NOT_INLINED := '-gcflags=github.com/...=-dwarf=false -l' '-gcflags=k8s.io/...=-dwarf=false -l'
TEST_FLAGS := GOFLAGS="$$(go env GOFLAGS) -trimpath -tags=$(TEST_TAGS) -gcflags=all=-dwarf=false $(NOT_INLINED)"
STATIC := CGO_ENABLED=0 $(TEST_FLAGS)
RACE := CGO_ENABLED=1 $(TEST_FLAGS)
BUILD_IMAGE = GOFLAGS= go run -C deploy/image . $(if $(IMAGE),--name '$(IMAGE)') $(if $(ARCHES),--arch '$(ARCHES)') $(IMAGE_ARGS)

# took, at the end of a line, prints how long the line has taken: each has a shell of its own.
took = && awk -v seconds=$$SECONDS '{ printf "== $(1) took %d seconds, and %d of processor time\n", seconds, ($$16 + $$17) / 100 }' /proc/$$$$/stat

# "make help" shows these targets. "make help-all" shows each target under the last "##@" heading before it.
FIRST_TARGETS := demo shell demo-down test test-unit check build plugin push kustomization clean help-all
DESCRIBE := awk -F ':.*\#\# ' '/^\#\#@ / { printf "%s%s\n", headings++ ? "\n" : "", substr($$0, 5) } \
	/^[a-z0-9-]+:.*\#\# / { \
		line = sprintf("  %-14s", $$1); count = split($$2, words, " "); \
		for (i = 1; i <= count; i++) { \
			if (length(line " " words[i]) > 79) { print line; line = sprintf("%16s", "") } \
			line = line " " words[i] \
		} \
		print line \
	}'

.PHONY: help
help:
	@for target in $(FIRST_TARGETS); do grep "^$$target:" Makefile; done | $(DESCRIBE)
	@echo
	@echo "The demo and the tests run natively as root on Debian, and elsewhere in a"
	@echo "privileged container. CONTAINER=podman, docker or none overrides that."

##@ Try it

.PHONY: build
build: ## build the commands into bin/
	@echo "building the commands (the first time also downloads modules) ..."
	$(GO_BUILD) -o $(BIN)/ ./cmd/ovn-...

.PHONY: plugin
plugin: ## build the kubectl plugin, "kubectl ovn-dhcp", and its completion into bin/ (GOOS, GOARCH)
	$(GO_BUILD) -o $(BIN)/ ./cmd/kubectl-ovn_dhcp
	exe=$$(go env GOEXE) && ln -f "$(BIN)/kubectl-ovn_dhcp$$exe" "$(BIN)/kubectl_complete-ovn_dhcp$$exe"

.PHONY: demo
demo: root packages-demo qemu ## start a lab that stays up, with two nodes, pods and a VM
	@echo "building the commands, which takes minutes the first time ..."
	@$(STATIC) $(LESS_GC) go build -ldflags '-s -w' -o $(BIN)/lab/ ./cmd/ovn-... ./test/demo
	@$(call link,.lab)
	@$(BIN)/lab/demo up "$(LAB)" "$(CURDIR)/$(BIN)/lab"

.PHONY: shell
shell: ## open a shell with the commands of the demo
	@unset MAKEFLAGS MAKELEVEL; set -a; for env in "$(LAB)/env" "$(CLUSTER)/env"; do test ! -f "$$env" || . "$$env"; done; bash || test -t 0

.PHONY: demo-down
demo-down: ## end what "make demo" started
	@test ! -d "$(LAB)" || test ! -x $(BIN)/lab/demo || $(BIN)/lab/demo down "$(LAB)" "$(CURDIR)/$(BIN)/lab"
	@test/container/container.sh down $@ .lab

.PHONY: cluster
cluster: override IMAGE =
cluster: IMAGE_ARGS = --arch $(shell go env GOARCH)
cluster: root packages tools build image ## start a Kubernetes cluster of two real nodes, with pods on a network, that stays up
	@$(call link,.cluster)
	@VLANS=yes test/cluster/cluster.sh up "$(CLUSTER)" $(BIN)/image/image.tar
	@ln -s "$(CURDIR)/$(BIN)/ovn-dhcp-ipam" "$(CLUSTER)/bin/kubectl-ovn_dhcp"
	@ln -s kubectl-ovn_dhcp "$(CLUSTER)/bin/kubectl_complete-ovn_dhcp"
	@. "$(CLUSTER)/env" && kubectl create namespace demo && kubectl config set-context --current --namespace demo && \
	NETWORK=deploy/examples/lan.yaml test/cluster/install.sh manifest && \
	for pod in web db; do kubectl run $$pod --image=busybox:1 --annotations=k8s.v1.cni.cncf.io/networks=lan || exit; done && \
	kubectl wait --for=condition=Ready --timeout=5m pod/web pod/db && kubectl ovn-dhcp status
	@echo; echo "The cluster is up until \"make cluster-down\". To use it:"
	@echo "  . $(CLUSTER)/env"
	@echo "  kubectl get pods --all-namespaces -o wide"
	@echo "  kubectl ovn-dhcp trace pod/web"
	@echo "docs/getting-started/first-day.md goes on from here, and test/cluster/cluster.sh says what else there is."

.PHONY: cluster-down
cluster-down: ## end what "make cluster" started
	@test ! -d "$(CLUSTER)" || test/cluster/cluster.sh down "$(CLUSTER)"
	@test/container/container.sh down $@ .cluster

##@ Test on real nodes, and beside other projects

.PHONY: cluster-test
cluster-test: root packages ovn25 tools ## run the long tests on real nodes: restarts, upgrades, a reboot, Helm, all overlays
	$(STATIC) go test -vet off -tags cluster -count 1 -timeout 2h -v ./test/cluster

.PHONY: test-kubevirt
test-kubevirt: ## run virtual machines on your own KubeVirt, with software emulation (KUBEVIRT=DIR, RUN=PATTERN)
	@test/cluster/kubevirt.sh check "$(KUBEVIRT)"
	@$(MAKE) --no-print-directory root packages qemu tools
	KUBEVIRT="$$(realpath "$(KUBEVIRT)")" $(STATIC) go test -vet off -tags cluster,kubevirt -count 1 -timeout 3h -v \
		-run '^TestKubeVirt$$/($(value RUN))' ./test/cluster

.PHONY: test-ovn-kubernetes
test-ovn-kubernetes: ## follow the quickstart beside your own OVN-Kubernetes, on two real nodes (OVN_KUBERNETES=DIR, RUN=PATTERN)
	@test/cluster/ovn-kubernetes.sh check "$(OVN_KUBERNETES)"
	@$(MAKE) --no-print-directory root packages-ovn-kubernetes ovn26 tools
	OVN_KUBERNETES="$$(realpath "$(OVN_KUBERNETES)")" POD_NETWORK=ovn-kubernetes $(STATIC) go test -C test/cluster -vet off \
		-tags cluster,ovnkubernetes -count 1 -timeout 3h -v -run '^TestOVNKubernetes$$/($(value RUN))'

.PHONY: test-kubevirt-ovn-kubernetes
test-kubevirt-ovn-kubernetes: ## follow the guides for virtual machines on your own KubeVirt and OVN-Kubernetes (KUBEVIRT=DIR, OVN_KUBERNETES=DIR, RUN=PATTERN)
	@test/cluster/kubevirt.sh check "$(KUBEVIRT)"
	@test/cluster/ovn-kubernetes.sh check "$(OVN_KUBERNETES)"
	@$(MAKE) --no-print-directory root packages-ovn-kubernetes ovn26 qemu tools
	KUBEVIRT="$$(realpath "$(KUBEVIRT)")" OVN_KUBERNETES="$$(realpath "$(OVN_KUBERNETES)")" POD_NETWORK=ovn-kubernetes \
		$(STATIC) go test -C test/cluster -vet off -tags cluster,kubevirt,ovnkubernetes -count 1 -timeout 3h -v \
		-run '^TestKubeVirtOnOVNKubernetes$$/($(value RUN))'

.PHONY: test-kernel-ovn-kubernetes
test-kernel-ovn-kubernetes: ## run beside your own binaries of OVN-Kubernetes on the kernel's datapath, on two emulated nodes (OVNKUBE=DIR, RUN=PATTERN)
	@test/cluster/ovn-kubernetes.sh check-binaries "$(OVNKUBE)"
	@$(MAKE) --no-print-directory root packages-ovn-kubernetes ovn26 qemu tools
	OVNKUBE="$$(realpath "$(OVNKUBE)")" POD_NETWORK=ovn-kubernetes NODES=emulated $(STATIC) go test -C test/cluster -vet off \
		-tags cluster,ovnkubernetes -count 1 -timeout 3h -v -run '^TestKernelOVNKubernetes$$//($(value RUN))'

.PHONY: interop ovnkube
interop: ovnkube needs-kube ## run beside your own binaries of OVN-Kubernetes (OVNKUBE=DIR)
	OVNKUBE="$$(realpath "$(OVNKUBE)")" $(RACE) go test -race -vet off -tags lab,interop -count 1 -timeout 30m -v ./test/interop

ovnkube:
	@test -d "$(OVNKUBE)" || { echo "OVNKUBE=\"$(OVNKUBE)\" is not a directory: run \"make $(MAKECMDGOALS) OVNKUBE=DIR\" with OVN-Kubernetes' binaries in DIR" >&2; exit 1; }

##@ Install and release

.PHONY: image
image: ## build the container image for amd64 and arm64 into bin/image/, with its SBOM (IMAGE, ARCHES)
	@mkdir -p $(BIN)
	$(BUILD_IMAGE)

.PHONY: push
push: ## build the image and push it to your registry (IMAGE=REGISTRY/REPOSITORY:TAG, ARCHES, PLAIN_HTTP=1)
	$(if $(IMAGE),,$(error IMAGE is not set: make push IMAGE=registry.example.com/ovn-dhcp-ipam:v0.11.0-dev))
	$(BUILD_IMAGE) --push $(if $(PLAIN_HTTP),--plain-http=$(PLAIN_HTTP))

.PHONY: kustomization
kustomization: ## write bin/install for "kubectl apply -k": an overlay with your image (IMAGE, OVERLAY, PULL_SECRET, COMPONENTS=folders of deploy/components)
	@deploy/kustomization.sh "$(BIN)/install"

.PHONY: release
release: ## make all that a release consists of into bin/release/, and publish nothing (VERSION)
	deploy/release.sh $(VERSION)

##@ Test

# PKG and RUN narrow a target to one package and to the tests that match a pattern.
narrowed = $(PKG)$(value RUN)
RUN_TESTS = $(STATIC) $(LESS_GC) go build -o $(BIN)/run-tests ./test/run && $(STATIC) $(LESS_GC) $(BIN)/run-tests -logs $(BIN)/test-logs \
	$(if $(PKG),-pkg '$(PKG)') $(if $(value RUN),-run '$(value RUN)') $(if $(LABS),-labs '$(LABS)')
unexport RUN

# test/run/suites.go says which tests each of these targets runs.
.PHONY: test check test-scenarios test-system test-ci test-long needs-kube needs-system
needs-kube: root packages-lab ovn25 ovn26 kube-tools
needs-system: needs-kube packages qemu tools
test: root packages-test ## run all unit tests, and the main scenarios on real OVN and dnsmasq (PKG=./FOLDER, RUN=PATTERN)
test-scenarios: needs-kube ## run the tests with real parts on the current OVN that check leaves out (PKG, RUN)
test-system: needs-system cosign $(if $(narrowed),,size) ## run the tests with the race detector, older versions of OVN, upgrades, a cluster and emulators (PKG, RUN)
test test-scenarios test-system:
	@$(RUN_TESTS) $@ $(call took,testing)

# The linters keep all processors busy, so they run before the scenarios, which they would starve.
check: needs-kube ## run before you submit a change: lint, docs, unit tests, and the core scenarios (PKG and RUN also find the other scenarios)
test-ci: needs-system cosign $(if $(narrowed),,size) ## run what CI runs after test: check, test-scenarios and test-system in one queue, without the unit tests (PKG, RUN)
check test-ci:
	@$(if $(narrowed),,$(MAKE) --no-print-directory lint docs $(call took,checking the code and the manual))
	@$(RUN_TESTS) $@ $(call took,testing)

test-long: needs-system oldest-kubernetes oldest-helm ## run all the scenarios, cases and seeds that CI leaves out, except those of test-kernel (PKG, RUN)
	@$(RUN_TESTS) $@ $(call took,testing)

.PHONY: test-summary
test-summary: ## count the scenarios in the latest runs of test and test-ci, or of the targets that it combines, and name those that they leave out
	@$(RUN_TESTS) summary

# The fuzz targets aren't compiled for coverage here, so that they share the compiled packages of test-system.
.PHONY: test-fuzz
test-fuzz: packages-race ## run all fuzz targets for ten seconds, with the race detector
	@$(RACE) $(MAKE) --no-print-directory fuzz FUZZTIME=10s FUZZFLAGS="-race -vet off" $(call took,fuzzing)

.PHONY: test-all
test-all: ## run test, test-ci, test-long, test-kernel on Linux 6.12 and test-fuzz
	@$(if $(narrowed),$(error PKG and RUN narrow test, check, test-scenarios, test-system, test-ci and test-long, but not test-all))
	@for target in test test-ci test-long "test-kernel KERNEL=6.12" test-fuzz; do $(MAKE) --no-print-directory $$target || exit; done

.PHONY: test-busy
test-busy: root ## run test without Go's result cache, beside two loops that only take processor time (TARGET=test-all for another)
	@for i in 1 2; do while kill -0 $$$$ 2>/dev/null; do :; done & loops="$$loops $$!"; done; \
	trap 'kill $$loops' EXIT; GOFLAGS="$$(go env GOFLAGS) -count=1" $(MAKE) --no-print-directory $(or $(TARGET),test)

.PHONY: e2e
e2e: OVN ?= 26.03
e2e: form needs-system oldest-kubernetes ## run all of test/e2e on one version of OVN (OVN=26.03, 25.03 or a folder; FORM=interconnect; RUN=PATTERN)
	@case "$(OVN)" in 26.03|25.03|newest) ;; *) test -x "$(OVN)/bin/ovn-northd" -a -n "$(OVN)" || { echo 'OVN="$(OVN)" is not 26.03, 25.03 or a folder with bin/ovn-northd' >&2; exit 1; } ;; esac
	TEST_CASES=all TEST_INTERCONNECT=$(if $(FORM),all) LAB_OVN="$(or $(filter 26.03 25.03 newest,$(OVN)),$(abspath $(OVN)))" $(STATIC) go test -vet off -tags lab,$(TEST_TAGS) -count 1 -timeout 4h -parallel 6 -run '$(value RUN)' ./test/e2e

.PHONY: form
form:
	@case "$(FORM)" in ""|interconnect) ;; *) echo 'FORM="$(FORM)" is neither empty nor interconnect' >&2; exit 1 ;; esac

.PHONY: test-unit
test-unit: ## run the tests that need no root and no OVN (PKG, RUN)
	@$(RUN_TESTS) $@

##@ Check the code and the manual

# With all of these build tags, one pass covers every test.
TAGS := $(TEST_TAGS),lab,guest,cluster,interop,kernel,kubevirt,ovnkubernetes

.PHONY: vet
vet: ## check the format, and run go vet
	@echo "running gofmt and go vet (minutes the first time) ..."
	@unformatted="$$("$$(go env GOROOT)/bin/gofmt" -l .)" && test -z "$$unformatted" || { echo "run gofmt -w on: $$unformatted"; exit 1; }
	@$(STATIC) $(LESS_GC) go vet -tags $(TAGS) ./...

GENERATED = models api deploy/crds deploy/chart/files/flags.yaml nbdb/hostclient/ovnkube \
	$(patsubst %,docs/reference/%.md,cli plugin-commands metrics chart-values events errors) \
	$(shell git grep -l '^. Generated by "make manifests"' -- '*.yaml')

.PHONY: lint
lint: vet ## run vet, staticcheck and actionlint, and check the other modules and generated code
	$(STATIC) go vet -tags grpcnotrace ./dhcp ./cniserver/internal/core/fault ./internal/base/panics
	$(STATIC) go vet -C deploy/image .
	$(STATIC) go vet -C nbdb/hostclient/ovnkube .
	$(STATIC) go vet -C test/embed -tags lab,$(TEST_TAGS) ./...
	$(STATIC) $(LESS_GC) go run $(STATICCHECK) -tags $(TAGS) ./...
	$(STATIC) go run $(ACTIONLINT)
	@echo "checking that the generated files are up to date ..."
	@$(STATIC) $(MAKE) --no-print-directory --silent generate manifests && git diff --exit-code --stat -- $(GENERATED)

# Scripts that haven't changed since this commit are older than the check, and are left out.
SHELLCHECK_SINCE := 43b572d

.PHONY: shellcheck
shellcheck: packages-shellcheck ## run shellcheck on new and changed scripts
	set -o pipefail; git diff -z --name-only --diff-filter=d $(SHELLCHECK_SINCE) -- '*.sh' .ci/run | \
		xargs -0 -r shellcheck --exclude=SC2119 --external-sources --source-path=SCRIPTDIR

.PHONY: govulncheck
govulncheck: ## look for known vulnerabilities in the code that the commands call; needs the Internet
	GOTOOLCHAIN=go$$(cat .go-version) $(SHIPPED) go run $(GOVULNCHECK) ./cmd/...

.PHONY: docs
docs: packages-docs ## build the manual as a site into bin/site/
	mermaid=$$(docs/.site/mermaid.sh) && MERMAID=$$mermaid PYTHONDONTWRITEBYTECODE=1 \
		/usr/bin/mkdocs build --strict --site-dir $(abspath $(BIN))/site
	@echo "To read it: python3 -m http.server --bind 127.0.0.1 --directory $(BIN)/site"

# The shim is started for every CNI call, so its size has a limit. The daemons' program grows by half when anything in it looks
# methods up by reflection, as templates and net/rpc do, because the linker then keeps every exported method. With -dumpdep, the
# linker prints why it keeps each symbol, and marks such functions. The harmless -e gives this build its own entry in Go's cache,
# from which "make build" would otherwise print that list again.
.PHONY: size
size: build
	@size=$$(stat -c %s "$(BIN)/ovn-k8s-cni-overlay"); echo "ovn-k8s-cni-overlay has $$size bytes; the limit is 12 MB"; test $$size -lt 12000000
	@set -o pipefail; $(GO_BUILD) -gcflags=-e -ldflags '-s -w -dumpdep' -o /dev/null ./cmd/ovn-dhcp-ipam 2>&1 | awk ' \
		/ -> main\.main/ { isListed = 1 } \
		/ -> .*<ReflectMethod>/ && !keepsAll { print "the linker keeps the unused methods of ovn-dhcp-ipam because of: " $$0; keepsAll = 1 } \
		END { if (!isListed) print "the linker has not listed the symbols of ovn-dhcp-ipam"; exit keepsAll || !isListed }'
	@echo "the linker drops the unused methods of ovn-dhcp-ipam"

##@ Measure

.PHONY: bench bench-leases bench-programs
bench: $(if $(OVNKUBE),ovnkube) $(if $(OVN_KUBERNETES),bench-cluster) needs-kube bench-programs $(if $(BASE),bench-base) ## measure, each figure beside a baseline of the same run (PARTS="add controller", SAVE=FILE, OVNKUBE=DIR, OVN_KUBERNETES=DIR, BASE=REVISION)
	@$(BIN)/bench/bench -logs $(BIN)/bench/logs $(if $(SAVE),-save "$(SAVE)") $(if $(OVNKUBE),-ovnkube "$(OVNKUBE)") \
		$(if $(OVN_KUBERNETES),-ovn-kubernetes "$(OVN_KUBERNETES)") $(if $(BASE),-against $(BIN)/base) $(BIN) $(BIN)/bench/hello $(PARTS)

bench-programs: build
	$(GO_BUILD) -o $(BIN)/bench/ ./test/bench ./test/bench/hello ./test/bench/leases

.PHONY: bench-cluster
bench-cluster:
	@test/cluster/ovn-kubernetes.sh check "$(OVN_KUBERNETES)"
	@$(MAKE) --no-print-directory root packages-ovn-kubernetes ovn26 tools image IMAGE= ARCHES=$$(go env GOARCH) IMAGE_ARGS='--out "$(abspath $(BIN))/image"'

# The commands of another revision, which are built in a worktree of their own, with the Go that this revision names.
.PHONY: bench-base
bench-base:
	@echo "building the commands of $(BASE) ..."
	@tree=$$(mktemp -d) && trap 'git worktree remove --force '"$$tree" EXIT && git worktree add --quiet --detach "$$tree" $(BASE) && \
	$(MAKE) --no-print-directory -C "$$tree" build BIN="$(abspath $(BIN))/base" GOTOOLCHAIN=go$$(cat "$$tree/.go-version")

bench-leases: root packages-lab cni-tools bench-programs ## measure the DHCP engine beside the CNI dhcp plugin's daemon
	@$(BIN)/bench/leases -logs $(BIN)/bench/logs $(BIN)

.PHONY: vfio
vfio: root packages-lab qemu ## hand a virtual function of an emulated machine over, and print how long it takes
	$(STATIC) go test -vet off -tags lab,$(TEST_TAGS) -count 1 -v -run TestEmulatedMachine ./test/vfio

##@ Test at length

.PHONY: test-kernel
test-kernel: root packages ovn25 ovn26 ## run tests on the kernel's datapath, in an emulated machine with Linux 5.10 and 6.12 (KERNEL, RUN, PKG)
	@$(STATIC) go test -C test/kernel -vet off -tags lab,kernel,$(TEST_TAGS) -count 1 -timeout 4h -v -run '^TestKernels$$' \
		-kernel='$(KERNEL)' -cases='$(value RUN)' -pkg='$(PKG)' $(call took,testing)

.PHONY: soak
soak: root packages-lab ovn26 ## end the node daemon by kill -9 a hundred times and more (KILLS)
	SEED=$(or $(SEED),random) KILLS=$(or $(KILLS),200) $(RACE) go test -race -vet off -tags lab,$(TEST_TAGS) -timeout 60m -count 1 -v -run TestKilledAtAnyMoment ./test/e2e

.PHONY: cycles
cycles: root packages-lab ovn26 ## attach and detach pods a thousand times (CYCLES), and check that the node daemon leaks no goroutines, descriptors or namespaces
	CYCLES=$(or $(CYCLES),1000) $(STATIC) go test -vet off -tags lab,$(TEST_TAGS) -timeout 60m -count 1 -v -run 'TestCycles$$' ./test/e2e

.PHONY: chaos
chaos: root packages-lab $(if $(KUBE),kube-tools) ovn25 ovn26 ## have pods come and go while daemons, servers and networks fail (SEED, N operations, SITES side by side, KUBE=1 with the Kubernetes API, RELAY=1 behind a DHCP relay, SB southbound servers, TOPOLOGY=layer2 or layer3)
	SEED=$(or $(SEED),random) N=$(or $(N),1000) SITES=$(SITES) KUBE=$(KUBE) RELAY=$(RELAY) SB=$(SB) TOPOLOGY=$(TOPOLOGY) $(STATIC) go test -vet off -tags lab,$(TEST_TAGS) -timeout 0 -parallel $(or $(SITES),1) -count 1 -v -run 'TestChaos$$' ./test/e2e

.PHONY: chaos-site
chaos-site: root packages-lab ovn26 ## generate healthy sites, break each, and compare status, trace and the metrics with outside hosts' pings (SEED, SEEDS)
	SEED=$(or $(SEED),random) SEEDS=$(or $(SEEDS),31) $(STATIC) go test -vet off -tags lab,$(TEST_TAGS) -timeout 0 -count 1 -v -run 'TestChaosAtTheSite$$' ./test/e2e

# Coverage guides the fuzz targets if go test compiles them for that, which takes minutes the first time. A
# target also fails if the time ends at the wrong moment. It then says "context deadline exceeded" and nothing else,
# which is no fault.
.PHONY: fuzz
fuzz: FUZZFLAGS ?= -fuzz .
fuzz: ## run all fuzz targets side by side, each for a while (FUZZTIME, default 30s)
	@echo "running all fuzz targets side by side for $(or $(FUZZTIME),30s) ..."
	@git grep -l '^func Fuzz' | xargs dirname | sort -u | \
		$(LESS_GC) xargs -P "$$(nproc)" -I FOLDER go test $(FUZZFLAGS) -ldflags '-s -w' -c -o $(BIN)/fuzz/FOLDER/ ./FOLDER
	@git grep -o '^func Fuzz[A-Za-z0-9]*' | sed -E 's|/[^/]*:func | |' | xargs -P 0 -n 2 sh -c '\
		cd $$0; if out=$$($(CURDIR)/$(BIN)/fuzz/$$0/*.test -test.run "^$$" -test.fuzz "^$$1$$" -test.fuzztime $(or $(FUZZTIME),30s) -test.parallel 1 \
			-test.fuzzminimizetime 100x -test.fuzzcachedir $(CURDIR)/$(BIN)/fuzz/$$0/corpus 2>&1); then \
			echo "$$0 $$1: $$(echo "$$out" | grep execs | tail -n 1)"; \
		else echo "$$0 $$1: $$out"; \
			test "$$(echo "$$out" | grep -vE "^(fuzz: |warning: |--- FAIL: |FAIL)")" = "    context deadline exceeded"; fi'

##@ Maintain

.PHONY: generate
generate: ## generate models/ from the schemas beside them, CRDs from the types in api/, the second libovsdb adapter, and the manual's reference
	$(STATIC) go generate ./models ./api/... ./nbdb/hostclient ./cmd/ovn-dhcp-ipam ./deploy/valuesdoc ./cmd/internal/referencegen

.PHONY: manifests
manifests: ## render the Helm chart into deploy/install.yaml, the folders for kustomize, and the manifests of preflight
	deploy/generate.sh

.PHONY: root
root:
	@test "$$(id -u)" = 0 || { echo "this needs root, to install packages and create network namespaces; of the tests, \"make test-unit\" needs none"; exit 1; }
	@unshare --net --mount true 2>/dev/null || { echo "this needs to create network and mount namespaces, which root can't do here; a container has to be privileged"; exit 1; }

# What the tests run beside the distribution's packages is kept outside of the
# checkout: a newer OVN, an emulator and a kernel, and the programs of test/tools.
.PHONY: ovn25 ovn26 qemu tools kube-tools cni-tools cosign oldest-kubernetes oldest-helm
ovn25:
	@test/ovn25.sh >/dev/null
ovn26:
	@test/ovn26.sh >/dev/null
	@$(if $(filter newest,$(OVN) $(LAB_OVN)),test/ovn26.sh newest >/dev/null)
qemu:
	@test/qemu.sh >/dev/null
tools:
	@test/tools/build.sh >/dev/null
kube-tools:
	@test/tools/build.sh etcd kube-apiserver kubectl helm cni >/dev/null
cosign oldest-kubernetes oldest-helm:
	@test/tools/build.sh $@ >/dev/null
cni-tools:
	@test/tools/build.sh dhcp >/dev/null

.PHONY: packages packages-demo packages-test packages-lab packages-race packages-docs packages-shellcheck packages-ovn-kubernetes
packages:
	@test/packages.sh
packages-demo packages-test packages-lab packages-race packages-docs packages-shellcheck packages-ovn-kubernetes:
	@test/packages.sh $(@:packages-%=%)

.PHONY: clean
clean: demo-down cluster-down ## end the demo and the cluster, and remove bin/
	rm -rf $(BIN)

.PHONY: clean-container
clean-container: clean ## also remove the container's images, and the volume with its caches
	@test/container/container.sh clean

.PHONY: help-all
help-all: ## list all targets
	@$(DESCRIBE) Makefile

endif
