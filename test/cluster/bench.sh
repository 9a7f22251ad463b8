#!/bin/bash
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# The steps of the benchmark's part "node", in the cluster whose folder is $CLUSTER. Run it in the module's root folder.
#
#   bench.sh install DIR PROGRAM         install OVN-Kubernetes with the network "native", and the product with "lan"
#   bench.sh create GROUP COUNT NETWORK  create a group of pods; with NETWORK="" they have only the pod network
#   bench.sh watch GROUP                 print the name of each pod that runs, once or more, until it is killed
#   bench.sh check GROUP COUNT           fail unless each pod has its lease, and answers from the physical network
#   bench.sh delete GROUP,...            delete the pods, and then their leases
#   bench.sh adds                        print what timed-plugin.sh has logged since the last call
#   bench.sh daemon_log                  print the node daemon's log
#   bench.sh copy_logs FOLDER            copy the logs of the control plane and of the pods' node
set -euo pipefail
# shellcheck disable=SC1091 # cluster.sh writes it
. "${CLUSTER:?}/env"
node=n2 # All pods run here, away from OVN-Kubernetes' control plane.
disk=$CLUSTER/nodes/$node

fail() { echo "bench.sh: $*" >&2; exit 1; }

install() { # DIR PROGRAM
	local image
	image=$(node $node ctr --namespace k8s.io images list --quiet | grep /ovn-dhcp-ipam:)
	time_plugins
	test/cluster/ovn-kubernetes.sh install "$1"
	node $node bash /etc/services.sh start dhcp
	sed 's/name: lan/name: native/; s/demo/default/' deploy/examples/network.yaml | kubectl create -f - ||
		fail "this OVN-Kubernetes doesn't accept a network with ipam.mode DHCP"
	control "$2" preflight --image "$image" -o command | sh
	kubectl -n ovn-dhcp-ipam rollout status daemonset,deployment --timeout 5m
	sed s/demo/default/ deploy/examples/lan.yaml | kubectl create -f -
	kubectl wait --for=condition=NetworkCreated --timeout 5m clusteruserdefinednetwork/native
}

# time_plugins puts timed-plugin.sh into Multus' binDir, where Multus looks for a plugin first.
time_plugins() {
	mkdir "$disk/opt/cni/timed"
	cp test/cluster/timed-plugin.sh "$disk/opt/cni/timed/ovn-dhcp"
	cp test/cluster/timed-plugin.sh "$disk/opt/cni/timed/ovn-k8s-cni-overlay"
	sed -i 's|"type": "multus",|& "binDir": "/opt/cni/timed",|' "$disk/etc/cni/net.d/00-multus.conf"
}

create() { # GROUP COUNT NETWORK
	for number in $(seq "$2"); do
		echo "---
apiVersion: v1
kind: Pod
metadata: {name: $1-$number, labels: {group: '$1'}, annotations: {k8s.v1.cni.cncf.io/networks: '$3'}}
spec:
  nodeName: $node
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 1
  containers: [{name: sleep, image: 'busybox:1'}]"
	done | kubectl create --validate=false -f -
}

watch() { # GROUP
	exec kubectl get pods -l "group=$1" --field-selector status.phase=Running --watch -o name
}

# attachments prints the address and the MAC address of each pod's interface net1, according to Multus.
attachments() { # GROUP,...
	kubectl get pods -l "group in ($1)" -o jsonpath='{.items[*].metadata.annotations.k8s\.v1\.cni\.cncf\.io/network-status}' |
		tr -d '[:space:]' | grep -Po '"net1","ips":\["\K[^"]+"\],"mac":"[^"]+' | sed 's/".*"/ /'
}

check() { # GROUP COUNT
	local address mac checked=0
	while read -r address mac; do
		grep -q "DHCPACK(br0) $address $mac" "$CLUSTER/log/dnsmasq.log" || fail "the DHCP server has not given $address to $mac"
		phys ping -c 1 -w 30 "$address" >/dev/null || fail "$address doesn't answer"
		checked=$((checked + 1))
	done < <(attachments "$1")
	[ $checked = "$2" ] || fail "$checked of $2 pods have an address on net1"
}

delete() { # GROUP,...
	local leases mac address client
	leases=$(grep -Ff <(attachments "$1" | cut -d ' ' -f 2) "$CLUSTER/leases" || true)
	kubectl delete pods -l "group in ($1)" --wait=false
	while [ -n "$(kubectl get pods -l "group in ($1)" -o name)" ]; do sleep 1; done
	[ -n "$leases" ] || return 0
	# Other pods need the addresses, and the RELEASEs of OVN-Kubernetes' pods don't reach the server.
	while read -r _ mac address _ client; do
		phys dhcp_release br0 "$address" "$mac" "$client"
	done <<<"$leases"
	phys ip neighbor flush dev br0
}

adds() {
	cat "$disk/var/log/adds.log"
	: >"$disk/var/log/adds.log"
}

daemon_log() {
	cat "$disk"/var/log/pods/ovn-dhcp-ipam_ovn-dhcp-ipam-node-*/*/*.log
}

copy_logs() { # FOLDER
	# Kubelet may remove a deleted pod's logs meanwhile.
	cp -r "$CLUSTER/log" "$disk/var/log" "$1" || true
}

"$@"
