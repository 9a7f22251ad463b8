#!/bin/sh
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# publish.sh signs what release.sh has made, and pushes the image and the Helm chart. It adds the signature and the provenance
# of checksums.txt to bin/release, which is then ready for the release's page. After a failure you can run it again.
#
# It runs in GitHub Actions, because cosign signs with the workflow's identity, and the provenance comes from the variables
# GITHUB_*. It needs Go, Helm, cosign and jq, and the registry's account in REGISTRY_USERNAME and REGISTRY_PASSWORD.
set -eu
cd "$(dirname "$0")/.."

fail() { echo "publish.sh: $*" >&2; exit 1; }

out=bin/release
[ -e "$out/checksums.txt" ] || fail "$out/checksums.txt is missing; run \"make release\" first"
(cd "$out" && sha256sum --check --quiet checksums.txt) || fail "files in $out have changed since \"make release\""

image=$(cat "$out/image.txt") # REPOSITORY:VERSION@DIGEST
name=${image%@*}
version=${name##*:}
[ "${GITHUB_REF:?}" = "refs/tags/$version" ] || fail "GITHUB_REF is \"$GITHUB_REF\", but $out has the release $version"

source=${GITHUB_SERVER_URL:?}/${GITHUB_REPOSITORY:?}
identity=$GITHUB_SERVER_URL/${GITHUB_WORKFLOW_REF:?}
workflow=${GITHUB_WORKFLOW_REF#"$GITHUB_REPOSITORY/"}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# This is a predicate of SLSA 1.0, with the build type that GitHub defines for its workflows.
cat >"$work/provenance.json" <<EOF
{
  "buildDefinition": {
    "buildType": "https://actions.github.io/buildtypes/workflow/v1",
    "externalParameters": {"workflow": {"repository": "$source", "ref": "$GITHUB_REF", "path": "${workflow%@*}"}},
    "resolvedDependencies": [{"uri": "git+$source@$GITHUB_REF", "digest": {"gitCommit": "${GITHUB_SHA:?}"}}]
  },
  "runDetails": {
    "builder": {"id": "$identity"},
    "metadata": {"invocationId": "$source/actions/runs/${GITHUB_RUN_ID:?}/attempts/${GITHUB_RUN_ATTEMPT:?}"}
  }
}
EOF

# verify COMMAND ARGUMENT... makes one of the checks that the manual gives to users, and leaves its output in $work/verified.
verify() {
	cosign "$@" --certificate-identity "$identity" --certificate-oidc-issuer https://token.actions.githubusercontent.com >"$work/verified"
}

# require_provenance FILE fails unless one of the file's DSSE envelopes has a provenance. Before 3.0.6, cosign ignores --type
# when it verifies, and so accepts a mere signature.
require_provenance() {
	jq --exit-status --slurp 'any(.[]; (.dsseEnvelope // .).payload | @base64d | fromjson | .predicateType == "https://slsa.dev/provenance/v1")' \
		"$1" >/dev/null || fail "cosign has verified no provenance"
}

# sign_in_registry REFERENCE signs what has been pushed, and attaches the provenance. The reference must have a digest.
sign_in_registry() {
	cosign sign --yes --recursive "$1"
	cosign attest --yes --type slsaprovenance1 --predicate "$work/provenance.json" "$1"
}

# verify_in_registry REFERENCE verifies the signature and the provenance of what has been pushed.
verify_in_registry() {
	verify verify "$1" ||
		fail "users can't verify $1 without logging in. A new package on GitHub is private: make it public in its settings, and run this job again"
	verify verify-attestation --type slsaprovenance1 "$1"
	require_provenance "$work/verified"
}

# The files come first, so that nothing is pushed if signing doesn't work.
sums=$out/checksums.txt
cosign sign-blob --yes --bundle "$sums.sigstore.json" "$sums" >/dev/null
cosign attest-blob --yes --type slsaprovenance1 --predicate "$work/provenance.json" --bundle "$sums.provenance.sigstore.json" "$sums" >/dev/null
verify verify-blob --bundle "$sums.sigstore.json" "$sums"
verify verify-blob-attestation --type slsaprovenance1 --bundle "$sums.provenance.sigstore.json" "$sums"
require_provenance "$sums.provenance.sigstore.json"

# Helm reads Docker's logins too.
export DOCKER_CONFIG="$work/docker"
printf %s "${REGISTRY_PASSWORD:?}" | cosign login "${name%%/*}" --username "${REGISTRY_USERNAME:?}" --password-stdin

pushed=$(go run -C deploy/image . --name "$name" --out "$PWD/bin/image" --build=false --push)
[ "$pushed" = "$image" ] || fail "bin/image has $pushed, but $out/image.txt names $image"
sign_in_registry "$image"

charts=${name%/*}/charts
helm push "$out/ovn-dhcp-ipam-${version#v}.tgz" "oci://$charts" >"$work/helm" 2>&1 || fail "$(cat "$work/helm")"
digest=$(sed -n 's/^Digest: //p' "$work/helm")
[ -n "$digest" ] || fail "Helm has printed no digest: $(cat "$work/helm")"
chart=$charts/ovn-dhcp-ipam@$digest
sign_in_registry "$chart"

# Users have no account in the registry, so verify without one.
export DOCKER_CONFIG="$work/anonymous"
mkdir "$DOCKER_CONFIG"
echo '{}' >"$DOCKER_CONFIG/config.json"
verify_in_registry "$image"
verify_in_registry "$chart"
