#!/bin/bash
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# Installs your own KubeVirt, with software emulation. test/cluster/README.md says what DIR has to hold.
#
#   kubevirt.sh check DIR     say what DIR lacks; this needs no cluster
#   kubevirt.sh install DIR   install it in the cluster whose env the shell has read
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/nodes.sh"
shopt -s nullglob

components='virt-operator virt-api virt-controller virt-handler virt-launcher virt-exportproxy virt-synchronization-controller'

fail() { echo "kubevirt.sh: $*" >&2; exit 1; }

# indexes prints the files of an archive that name its images, in Docker's format or in OCI's.
indexes() { # ARCHIVE
	local files
	files=$(tar -tf "$1" 2>/dev/null | grep -Ex '(\./)?(manifest|index)\.json') || fail "$1 is not an image archive"
	# shellcheck disable=SC2086 # a list of words
	tar -xOf "$1" $files
}

check() {
	local manifest=$dir/kubevirt-operator.yaml operator archive names='' component image missing=''
	[ -d "$dir" ] || fail "KUBEVIRT=\"$dir\" is not a directory: set KUBEVIRT=DIR, with KubeVirt's manifests, image archives and virtctl in DIR"
	[ -f "$manifest" ] || fail "$dir has no kubevirt-operator.yaml"
	[[ -f $dir/virtctl && -x $dir/virtctl ]] || fail "$dir has no executable file virtctl"
	operator=$(sed -En 's|^[ -]*image: *"?([^ "@]*/virt-operator:[^ "@]*)"? *$|\1|p' <(tr -d '\r' <"$manifest") | tail -n 1)
	[ -n "$operator" ] || fail "$manifest names no image of the form REGISTRY/virt-operator:TAG"
	for archive in "$dir"/*.tar; do
		names+=$(indexes "$archive")
	done
	for component in $components; do
		image=${operator%/*}/$component:${operator##*:}
		grep -qF "\"$image\"" <<<"$names" || missing+=$'\n'"  $image"
	done
	[ -z "$missing" ] || fail "no uncompressed archive $dir/*.tar has these images:$missing"
}

prepare_node() { # NODE
	local archive
	# A pod that could use this machine's KVM would be found only after KubeVirt has used it.
	kubectl run "devices-$1" --image=busybox:1 --privileged --restart=Never --overrides="{\"spec\": {\"nodeName\": \"$1\"}}" \
		--rm --attach --quiet --pod-running-timeout=10m -- sh -c '[ ! -e /dev/kvm ] && ! grep -w kvm /proc/misc' ||
		fail "can't confirm that KVM is hidden from privileged pods on $1"
	# Most of /sys is the whole machine's. KubeVirt would set up memory merging and mediated devices there.
	node "$1" mount -o remount,bind,ro /sys
	for archive in "$dir"/*.tar; do
		node "$1" ctr --namespace k8s.io images import --local - <"$archive"
	done
	# A VM's pod requests ephemeral storage. Its helper containers are limited to a hundredth of a processor.
	node "$1" sed -i 's/^localStorageCapacityIsolation: false/cpuCFSQuota: false/' /etc/kubelet.yaml
	machine restart "$1" kubelet
	kubectl label --overwrite node "$1" node-role.kubernetes.io/control-plane=
}

# resource prints the user's KubeVirt resource, or an empty one.
resource() {
	if [ -f "$dir/kubevirt-cr.yaml" ]; then
		cat "$dir/kubevirt-cr.yaml"
		return
	fi
	echo '{"apiVersion": "kubevirt.io/v1", "kind": "KubeVirt", "metadata": {"name": "kubevirt", "namespace": "kubevirt"}}'
}

install() {
	local node
	check
	[ -f "${CLUSTER-}/options" ] || fail "the shell has not read the env of a cluster"
	wrap_client "$CLUSTER" "$(realpath --no-symlinks "$dir/virtctl")"
	for node in $nodes; do prepare_node "$node"; done
	kubectl apply --server-side --force-conflicts -f "$dir/kubevirt-operator.yaml"
	kubectl -n kubevirt scale deployment/virt-operator --replicas 1
	kubectl -n kubevirt rollout status deployment/virt-operator --timeout 10m
	resource | kubectl patch --local -f - --type merge --patch-file "$here/kubevirt-settings.yaml" -o yaml | kubectl apply -f -
	kubectl -n kubevirt wait kubevirt --all --for=condition=Available --timeout 20m || {
		kubectl -n kubevirt get pods -o wide
		kubectl -n kubevirt logs -l kubevirt.io --all-containers --prefix --ignore-errors --tail 20
		fail "KubeVirt is not available, see above"
	}
}

command=${1-} dir=${2-}
case $command in
check | install) "$command" ;;
*) fail "unknown command \"$command\"" ;;
esac
