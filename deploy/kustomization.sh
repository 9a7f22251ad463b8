#!/bin/bash
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# kustomization.sh DIR writes DIR/kustomization.yaml, which installs an overlay with the user's image.
# "make kustomization" runs it, with the settings in the environment:
#
#   IMAGE        REGISTRY/REPOSITORY:TAG, with or without @DIGEST
#   OVERLAY      a folder of overlays/
#   PULL_SECRET  optional: a Secret in the namespace ovn-dhcp-ipam
#   COMPONENTS   optional: folders of components/, separated by spaces
set -euo pipefail
dir=${1:?a folder}
deploy=$(dirname "${BASH_SOURCE[0]}")

fail() {
	echo "kustomization: $*" >&2
	exit 1
}

one_of() { # VARIABLE VALUE FOLDER
	[ -f "$deploy/$3/$2/kustomization.yaml" ] || fail "$1 \"$2\" is not one of: $(cd "$deploy/$3" && echo *)"
}

# relative_path FROM TO prints the path from one folder to another. Only GNU's realpath could do that.
relative_path() {
	local from to up=
	from=$(CDPATH='' cd -- "$1" && pwd -P)
	to=$(CDPATH='' cd -- "$2" && pwd -P)
	from=${from%/}
	while [[ $to != "$from"/* ]]; do
		from=${from%/*}
		up=../$up
	done
	echo "$up${to#"$from"/}"
}

[[ ${IMAGE-} =~ ^([A-Za-z0-9.-]+(:[0-9]+)?/[a-z0-9._/-]+):([A-Za-z0-9._-]+)(@(sha256:[0-9a-f]{64}))?$ ]] ||
	fail "IMAGE \"${IMAGE-}\" is not REGISTRY/REPOSITORY:TAG"
repository=${BASH_REMATCH[1]}
tag=${BASH_REMATCH[3]}
digest=${BASH_REMATCH[5]}
[[ ${PULL_SECRET-} =~ ^[a-z0-9.-]*$ ]] || fail "PULL_SECRET \"$PULL_SECRET\" is not the name of a Secret"
one_of OVERLAY "${OVERLAY-}" overlays
for component in ${COMPONENTS-}; do
	one_of COMPONENTS "$component" components
	[ "$OVERLAY" != dhcp ] || fail "COMPONENTS \"$component\" needs the node daemon or the controller, which OVERLAY \"dhcp\" doesn't have"
done

mkdir -p "$dir"
# kustomize refuses absolute paths.
relative=$(relative_path "$dir" "$deploy")
{
	cat <<-END
		apiVersion: kustomize.config.k8s.io/v1beta1
		kind: Kustomization
		resources:
		- $relative/overlays/$OVERLAY
		images:
		- name: ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam
		  newName: $repository
		  newTag: "$tag"
	END
	[ -z "$digest" ] || echo "  digest: $digest"
	[ -z "${COMPONENTS-}" ] || echo "components:"
	for component in ${COMPONENTS-}; do
		echo "- $relative/components/$component"
	done
	[ -z "${PULL_SECRET-}" ] || cat <<-END
		patches:
		- target: {group: apps}
		  patch: |-
		    - {op: add, path: /spec/template/spec/imagePullSecrets, value: [{name: "$PULL_SECRET"}]}
	END
} >"$dir/kustomization.yaml"
echo "To install it: kubectl apply -k $dir"
