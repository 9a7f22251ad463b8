# This part of the Makefile runs targets in a container if they can't run on this host. It then sets the variable "engine".
# It has to work with macOS's make 3.81.

# These targets need Linux, and most of them root on Debian. All others run on the host.
LINUX_TARGETS := demo shell cluster cluster-test test-kubevirt test-ovn-kubernetes test-kubevirt-ovn-kubernetes interop \
	test check test-scenarios test-system test-ci test-long test-summary test-fuzz test-all test-busy e2e test-unit \
	vet lint shellcheck govulncheck docs size generate manifests bench bench-leases vfio test-kernel \
	test-kernel-ovn-kubernetes soak cycles chaos chaos-site fuzz

# The container gets all variables of make's command line, and these from the environment.
FROM_ENVIRONMENT := PKG RUN SEED SEEDS SEQUENCES LABS OVN FORM KERNEL KILLS CYCLES N SITES KUBE RELAY SB TOPOLOGY FUZZTIME \
	KUBEVIRT OVN_KUBERNETES OVNKUBE LAB_OVN LAB_FABRIC TEST_CASES TEST_INTERCONNECT TEST_DROP_EVENTS UPDATE_MANUAL \
	TOOLS_FROM DEBIAN_ARCHIVE DEBIAN_SNAPSHOTS GOPROXY GOSUMDB

quote = '$(subst ','\'',$(1))'
with_origin = $(foreach name,$(2),$(if $(filter $(1),$(origin $(name))),$(name)))
passed = $(filter-out CONTAINER CONTAINER_CACHE BASE_IMAGE,$(call with_origin,command,$(.VARIABLES)) $(call with_origin,environment,$(FROM_ENVIRONMENT)))

linux_goals := $(filter $(LINUX_TARGETS),$(MAKECMDGOALS))
choice := $(if $(linux_goals),$(shell CONTAINER=$(call quote,$(CONTAINER)) test/container/container.sh choose $(linux_goals) 2>&1),none)
ifneq ($(filter-out none podman docker,$(choice)),)
$(error $(choice))
endif
override engine := $(filter-out none,$(choice))

ifneq ($(engine),)
unexport RUN
.NOTPARALLEL:
.PHONY: $(MAKECMDGOALS)
$(sort $(linux_goals)):
	@test/container/container.sh run $(engine) $@ $(foreach name,$(passed),$(call quote,$(name)=$(value $(name))))
$(sort $(filter-out $(linux_goals),$(MAKECMDGOALS))):
	@$(MAKE) --no-print-directory $@
endif
