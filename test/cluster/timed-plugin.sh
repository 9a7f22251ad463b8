#!/bin/bash
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# Multus calls this script under the name of a CNI plugin. It runs that plugin, and logs the sandbox, the exit status and
# the nanoseconds of each ADD of a secondary network.
began=${EPOCHREALTIME/./}
"/opt/cni/bin/${0##*/}"
status=$?
if [ "$CNI_COMMAND" = ADD ] && [ "$CNI_IFNAME" = net1 ]; then
	echo "$CNI_CONTAINERID $status $(((${EPOCHREALTIME/./} - began) * 1000))" >>/var/log/adds.log
fi
exit $status
