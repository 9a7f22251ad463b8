#!/bin/sh
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# set-version.sh VERSION writes a version into the chart, the manifests, the program and the examples. Between two
# releases it is the next one with the suffix -dev, so that no build passes for a release.
set -eu
version=${1:?a version, as v1.2.3 or v1.3.0-dev}
cd "$(dirname "$0")/.."

pattern='[0-9]+\.[0-9]+\.[0-9]+(-[a-z0-9.]+)?'
if ! echo "$version" | grep -qxE "v$pattern"; then
	echo "set-version.sh: \"$version\" is not a version such as v1.2.3 or v1.3.0-dev" >&2
	exit 1
fi

# TestVersionFollowsRecordings looks for the same texts.
before='ovn-dhcp-ipam:v|^appVersion: v|^  tag: v|# or v|sourceVersion = "v|^Versions: +v| pods\), v'
git grep -lE "($before)$pattern" -- Makefile README.md cmd deploy docs internal/diagnose/commands test/cluster test/e2e |
	xargs sed -i -E "s/($before)$pattern/\\1${version#v}/g"
sed -i -E "s/^version: .*/version: ${version#v}/" deploy/chart/Chart.yaml
