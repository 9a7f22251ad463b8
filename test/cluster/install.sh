#!/bin/bash
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# install.sh FORM [DEPLOY] installs the product in the cluster whose DIR/env the shell has read, or upgrades it there.
# FORM is manifest, chart or the name of an overlay, and DEPLOY the folder deploy of another revision. Except for an
# overlay it also makes the network default/lan, as a ClusterUserDefinedNetwork. If $NETWORK names a file, it applies that instead.
set -euo pipefail
form=$1 deploy=${2:-$(dirname "${BASH_SOURCE[0]}")/../../deploy}

if [ "$form" = chart ]; then
	helm upgrade --install ovn-dhcp-ipam "$deploy/chart" --namespace ovn-dhcp-ipam --create-namespace \
		--set databases.northbound="$OVN_NB_DB" --set databases.southbound="$OVN_SB_DB"
else
	if [ "$form" = manifest ]; then
		kubectl apply -f "$deploy/install.yaml"
	else
		kubectl apply -k "$deploy/overlays/$form"
	fi
	kubectl -n ovn-dhcp-ipam create configmap ovn-databases --dry-run=client -o yaml \
		--from-literal=OVN_NB_DB="$OVN_NB_DB" --from-literal=OVN_SB_DB="$OVN_SB_DB" | kubectl apply -f -
fi
for workload in $(kubectl -n ovn-dhcp-ipam get daemonsets,deployments -o name); do
	kubectl -n ovn-dhcp-ipam rollout status "$workload" --timeout 300s
done
if [ -n "${NETWORK:-}" ]; then
	kubectl apply -f "$NETWORK"
elif [ "$form" = manifest ] || [ "$form" = chart ]; then
	sed s/demo/default/ "$deploy/examples/network.yaml" | kubectl apply -f -
	kubectl wait --for=condition=NetworkCreated --timeout 60s cudn/lan
fi
