//go:build lab || cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"path/filepath"
	"testing"
)

const (
	helmUpgrade  = "helm upgrade --namespace ovn-dhcp-ipam ovn-dhcp-ipam "
	awaitRollout = `
		for workload in $(kubectl -n ovn-dhcp-ipam get daemonsets,deployments -o name); do
			kubectl -n ovn-dhcp-ipam rollout status $workload --timeout 300s
		done`
)

// olderVersion returns the folder deploy of a revision, whose image is then on the nodes. It returns "" if the
// repository lacks that revision, as a shallow clone does.
func olderVersion(t *testing.T, revision string) string {
	t.Helper()
	if _, err := try("git cat-file -e " + revision + "^{commit}"); err != nil {
		return ""
	}
	shell(t, "revision="+revision+`
		[ ! -e "$CLUSTER/images/$revision.tar" ] || exit 0
		git clone --quiet --no-checkout . "$CLUSTER/$revision"
		cd "$CLUSTER/$revision"
		git checkout --quiet --detach $revision
		GOFLAGS= GOTOOLCHAIN=go$(cat .go-version) go run -C deploy/image . --arch $(go env GOARCH) --name ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam:at-$revision
		sed -i 's|\(image: ghcr.io/.*\):.*|\1:at-'$revision'|' deploy/install.yaml
		sed -i 's|^appVersion: .*|appVersion: at-'$revision'|' deploy/chart/Chart.yaml
		mv bin/image/image.tar "$CLUSTER/images/$revision.tar"
		for node in n1 n2; do node $node ctr --namespace k8s.io images import /cluster/$revision.tar; done`)
	return filepath.Join(dir, revision, "deploy")
}
