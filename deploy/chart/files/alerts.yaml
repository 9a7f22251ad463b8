# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# The rules about the daemons come first. The later rules use ovn_dhcp_ipam_findings, in which the daemons count problems by reason.
# An alert is critical if running workloads are harmed or about to be, or if no workload can start.
# A critical alert stays silent while another alert reports its cause. The table of reasons in internal/finding says which causes which.
# Series with kind="start" say why a pod can't start. They raise no alert, since a tenant's typo can cause them, and the same pod
# also counts with kind="workload".
# Every alert keeps the targets' label namespace, since the Prometheus Operator routes by it.
groups:
- name: ovn-dhcp-ipam
  rules:
  # One alert covers all daemons. A daemon counts only after it has failed for minutes, so that a rolling restart of the nodes raises no alert.
  # The connections to the databases have their own alerts.
  - alert: OVNDHCPDependencyFailing
    expr: |
      count by (namespace, dependency) (
        ovn_dhcp_ipam_dependency_up{dependency!~"northbound|southbound|ovs-database"} == 0
        and max_over_time(ovn_dhcp_ipam_dependency_up[4m]) == 0
        and ovn_dhcp_ipam_dependency_up offset 4m
        unless (ovn_dhcp_ipam_dependency_up{dependency=~"node|api-write"} and on (instance) ovn_dhcp_ipam_dependency_up{dependency="api-read"} == 0)
        unless (ovn_dhcp_ipam_dependency_up{dependency=~"api-write|chassis"} and on (instance) ovn_dhcp_ipam_dependency_up{dependency="node"} == 0)
        unless (ovn_dhcp_ipam_dependency_up{dependency="ovn-northd"} and on (instance) ovn_dhcp_ipam_dependency_up{dependency=~"northbound|southbound"} == 0)
        unless (ovn_dhcp_ipam_dependency_up{dependency=~"ovs-vswitchd|ovn-controller|chassis"} and on (instance) ovn_dhcp_ipam_dependency_up{dependency="ovs-database"} == 0)
        unless (ovn_dhcp_ipam_dependency_up{dependency=~"ovn-controller|chassis"} and on (instance) ovn_dhcp_ipam_dependency_up{dependency="ovs-vswitchd"} == 0)
        unless (ovn_dhcp_ipam_dependency_up{dependency="chassis"} and on (instance) ovn_dhcp_ipam_dependency_up{dependency="ovn-controller"} == 0)
      )
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: '{{ $value }} ovn-dhcp-ipam daemons can''t use their dependency {{ $labels.dependency }}, so pods and VMs may not start{{ if ne $labels.dependency "state-directory" }}, and network policies may not be enforced{{ end }}.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpdependencyfailing
  # The label namespace is fixed here, because this alert fires when there is no series to take it from.
  - alert: OVNDHCPNoController
    expr: |
      absent(ovn_dhcp_ipam_controller_leading == 1)
      unless on () (ovn_dhcp_ipam_controller_leading and on (instance) ovn_dhcp_ipam_dependency_up{dependency=~"api-read|node|api-write"} == 0)
    for: 5m
    labels: {severity: critical, namespace: ovn-dhcp-ipam}
    annotations:
      summary: 'No ovn-dhcp-ipam controller is working, so new pods fail to start and network policies are not updated.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpnocontroller
  - alert: OVNDHCPZoneWithoutController
    expr: |
      count by (namespace, ovn_zone) (ovn_dhcp_ipam_node_zone_info or ovn_dhcp_ipam_controller_zone_synced{ovn_zone!=""} or (last_over_time(ovn_dhcp_ipam_controller_zone_synced{ovn_zone!=""}[1d]) unless on (ovn_zone) last_over_time(ovn_dhcp_ipam_node_zone_info[25h])))
      unless on (ovn_zone) ovn_dhcp_ipam_controller_zone_synced == 1
      unless on () ALERTS{alertname="OVNDHCPNoController", alertstate="firing"}
      unless on (ovn_zone) (ovn_dhcp_ipam_controller_zone_synced and on (instance) ovn_dhcp_ipam_dependency_up{dependency=~"api-read|node|api-write"} == 0)
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'OVN zone {{ $labels.ovn_zone }} has no working ovn-dhcp-ipam controller, so new pods fail to start there and network policies are not updated.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpzonewithoutcontroller
  - alert: OVNDHCPNoOpenvSwitch
    expr: 'ovn_dhcp_ipam_ovsdb_connected{database="Open_vSwitch"} == 0'
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: >-
        The ovn-dhcp-ipam daemon on
        {{ with printf "ovn_dhcp_ipam_node_info{instance=%q}" $labels.instance | query }}node {{ . | first | label "ovn_node" }}{{ else }}{{ $labels.instance }}{{ end }}
        is not connected to the Open vSwitch database.
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpnoopenvswitch
  - alert: OVNDHCPNoSouthbound
    expr: 'ovn_dhcp_ipam_ovsdb_connected{database="OVN_Southbound"} == 0 and on (instance) ovn_dhcp_ipam_controller_leading == 1'
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'The ovn-dhcp-ipam controller {{ $labels.instance }} is not connected to OVN''s southbound database.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpnosouthbound
  - alert: OVNDHCPAddsSlow
    expr: 'histogram_quantile(0.9, sum by (namespace, instance, le) (rate(ovn_dhcp_ipam_node_cni_duration_seconds_bucket{command="ADD", code="0"}[10m]))) > 10'
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: >-
        At least 10% of the pods that start on
        {{ with printf "ovn_dhcp_ipam_node_info{instance=%q}" $labels.instance | query }}node {{ . | first | label "ovn_node" }}{{ else }}{{ $labels.instance }}{{ end }}
        wait more than ten seconds for a network interface.
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpaddsslow
  - alert: OVNDHCPRefusals
    expr: 'sum by (namespace, instance) (increase(ovn_dhcp_ipam_dhcp_naks_total[15m])) > 5'
    labels: {severity: warning}
    annotations:
      summary: >-
        A DHCP server keeps refusing (NAK) the requests of pods on
        {{ with printf "ovn_dhcp_ipam_node_info{instance=%q}" $labels.instance | query }}node {{ . | first | label "ovn_node" }}{{ else }}{{ $labels.instance }}{{ end }}.
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcprefusals
  - alert: OVNDHCPAddressTaken
    expr: 'sum by (namespace, instance) (increase(ovn_dhcp_ipam_dhcp_declines_total[15m])) > 0'
    labels: {severity: warning}
    annotations:
      summary: >-
        A DHCP server has given a pod on
        {{ with printf "ovn_dhcp_ipam_node_info{instance=%q}" $labels.instance | query }}node {{ . | first | label "ovn_node" }}{{ else }}{{ $labels.instance }}{{ end }}
        an IP address that another host or pod already uses.
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpaddresstaken
  - alert: OVNDHCPLeasesNotOnDisk
    expr: 'ovn_dhcp_ipam_dhcp_unwritten_leases > 0'
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: >-
        The ovn-dhcp-ipam daemon on
        {{ with printf "ovn_dhcp_ipam_node_info{instance=%q}" $labels.instance | query }}node {{ . | first | label "ovn_node" }}{{ else }}{{ $labels.instance }}{{ end }}
        can't save {{ $value }} DHCP leases to disk.
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpleasesnotondisk
  - alert: OVNDHCPLeasesNotPublished
    expr: 'ovn_dhcp_ipam_controller_unpublished_leases > 0'
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: 'The ovn-dhcp-ipam controller {{ $labels.instance }} can''t copy {{ $value }} DHCP leases of VMs to the Kubernetes API, so those VMs may not boot on another node during a DHCP outage.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpleasesnotpublished
  - alert: OVNDHCPInternalError
    expr: 'sum by (namespace, instance) (increase(ovn_dhcp_ipam_panics_total[1h]) > 0 or (ovn_dhcp_ipam_panics_total unless ovn_dhcp_ipam_panics_total offset 1h)) > 0'
    labels: {severity: warning}
    annotations:
      summary: >-
        The ovn-dhcp-ipam daemon on
        {{ with printf "ovn_dhcp_ipam_node_info{instance=%q}" $labels.instance | query }}node {{ . | first | label "ovn_node" }}{{ else }}{{ $labels.instance }}{{ end }}
        has recovered from a panic. Please report this bug.
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpinternalerror
  - alert: OVNDHCPCleanupPending
    expr: 'ovn_dhcp_ipam_node_attachments{state="leaving"} > 0'
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: >-
        {{ $value }} network interfaces of deleted pods on
        {{ with printf "ovn_dhcp_ipam_node_info{instance=%q}" $labels.instance | query }}node {{ . | first | label "ovn_node" }}{{ else }}{{ $labels.instance }}{{ end }}
        can't be cleaned up.
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpcleanuppending
  - alert: OVNDHCPNorthboundSlow
    expr: 'histogram_quantile(0.9, sum by (namespace, instance, le) (rate(ovn_dhcp_ipam_controller_event_duration_seconds_bucket[10m]))) > 4'
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'The ovn-dhcp-ipam controller {{ $labels.instance }} takes more than four seconds to write changes to OVN''s northbound database.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpnorthboundslow
  - alert: OVNDHCPTunnelKeysExhausted
    expr: 'sum by (namespace) (increase(ovn_dhcp_ipam_controller_problems_total{reason="TunnelKeysExhausted"}[10m])) > 0 or sum by (namespace) (ovn_dhcp_ipam_controller_problems{reason="TunnelKeysExhausted"}) > 0'
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: 'A network has more ports than OVN has tunnel keys, so new pods fail to start.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcptunnelkeysexhausted
  # A disabled observer only removes series of ovn_dhcp_ipam_findings, and no rule fires on their absence. An alert that such a series
  # would have silenced then fires as the only sign of the fault. No alert rests on the observers that this rule leaves out.
  - alert: OVNDHCPObserverDisabled
    expr: 'count by (namespace, observer) (ovn_dhcp_ipam_node_disabled_observers{observer=~"drops|problems|site-probes"} == 1)'
    for: 5m
    labels: {severity: info}
    annotations:
      summary: >-
        The observer {{ $labels.observer }} is turned off on {{ $value }} nodes, so
        {{ if eq $labels.observer "drops" }}OVNDHCPFramesDropped can't fire for them.
        {{- else if eq $labels.observer "site-probes" }}OVNDHCPSiteUnreachable fires there only for a missing bridge mapping or gateway node.
        {{- else }}no alert reports the problems of their workloads, such as OVNDHCPServerSilent, OVNDHCPLeasesLost, OVNDHCPSiteUnreachable, OVNDHCPPortsNotBound or OVNDHCPAddsFail.
        {{- end }}
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpobserverdisabled
  # A missing node daemon can't report itself, so the controller says which nodes have workloads. The rule looks back an hour, because
  # a node's controller can vanish with the node. It stays silent while the Kubernetes API is down, when a node daemon can't check
  # Prometheus' token.
  - alert: OVNDHCPNodeWithoutDaemon
    expr: |
      (
        max by (namespace, ovn_node) (ovn_dhcp_ipam_controller_node_attachments)
        or last_over_time(max by (namespace, ovn_node) (
          ovn_dhcp_ipam_controller_node_attachments and on (instance) ovn_dhcp_ipam_controller_zone_synced{ovn_zone!=""}
        )[1h:])
      ) > 0
      unless on (ovn_node) ovn_dhcp_ipam_node_info
      unless on (ovn_node) (ovn_dhcp_ipam_controller_node_attachments and on (instance) ovn_dhcp_ipam_dependency_up{dependency=~"api-read|node"} == 0)
      or max by (namespace, ovn_node) (ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason="NodeDaemonNotReady"})
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.ovn_node }} has no working ovn-dhcp-ipam daemon that Prometheus can reach, so the DHCP leases of its pods may not be renewed.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpnodewithoutdaemon
  - alert: OVNDHCPPortsNotBound
    expr: |
      sum by (namespace, ovn_node, segment) (
        ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason="PortNotBound"}
        unless on (instance) ovn_dhcp_ipam_ovsdb_connected{database="Open_vSwitch"} == 0
      )
      unless on (ovn_node, segment) ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason="NorthboundRefused"}
      unless on (ovn_node) (ovn_dhcp_ipam_node_info and on (instance) ovn_dhcp_ipam_dependency_up{dependency=~"api-read|node|ovs-vswitchd|ovn-controller|chassis"} == 0)
      unless on (ovn_node) (ovn_dhcp_ipam_controller_node_attachments and on (instance) ovn_dhcp_ipam_dependency_up{dependency="chassis"} == 0)
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.ovn_node }}, {{ $labels.segment }}: {{ $value }} pod or VM interfaces have no connectivity, because OVN has not bound their ports.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpportsnotbound
  # The rule takes the maximum, because one network interface can have several of these reasons.
  - alert: OVNDHCPSiteUnreachable
    expr: |
      max by (namespace, ovn_node, segment) (sum by (namespace, ovn_node, segment, reason) (
        ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason=~"SiteUnreachable|LargePacketsLost|GatewaySilent|NoBridgeMapping|NoGatewayNode"}
      ))
      unless on (ovn_node) (ovn_dhcp_ipam_node_info and on (instance) ovn_dhcp_ipam_dependency_up{dependency=~"node|api-write|ovs-vswitchd|ovn-controller|chassis"} == 0)
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.ovn_node }}, {{ $labels.segment }}: {{ $value }} pod or VM interfaces can''t reach the physical network, or lose large packets.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpsiteunreachable
  - alert: OVNDHCPServerSilent
    expr: |
      sum by (namespace, ovn_node, segment) (ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason=~"DHCPRenewalUnanswered|DHCPLeaseOverdue"})
      unless on (ovn_node, segment) ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason=~"SiteUnreachable|GatewaySilent|NoBridgeMapping|NoGatewayNode|PortNotBound|NorthboundRefused"}
      unless on (ovn_node) (ovn_dhcp_ipam_node_info and on (instance) ovn_dhcp_ipam_dependency_up{dependency=~"node|ovs-vswitchd|ovn-controller|chassis"} == 0)
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.ovn_node }}, {{ $labels.segment }}: the DHCP server does not answer the lease renewals of {{ $value }} pod or VM interfaces.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpserversilent
  - alert: OVNDHCPLeasesLost
    expr: |
      sum by (namespace, ovn_node, segment) (ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason="DHCPLeaseLost"})
      unless on (ovn_node, segment) ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason=~"SiteUnreachable|GatewaySilent|NoBridgeMapping|NoGatewayNode|PortNotBound|NorthboundRefused"}
      unless on (segment) ALERTS{alertname="OVNDHCPServerSilent", alertstate="firing"}
      unless on (ovn_node) ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason="NodeDaemonNotReady"}
      unless on (ovn_node) (ovn_dhcp_ipam_node_info and on (instance) ovn_dhcp_ipam_dependency_up{dependency=~"node|api-write|ovs-vswitchd|ovn-controller|chassis"} == 0)
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.ovn_node }}, {{ $labels.segment }}: {{ $value }} pod or VM interfaces have lost their DHCP lease.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpleaseslost
  - alert: OVNDHCPNorthboundRefuses
    expr: 'max by (namespace, ovn_node, network, kind) (ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason="NorthboundRefused"})'
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'OVN''s northbound database rejects the ports or rules for {{ $value }} objects of kind {{ $labels.kind }}{{ with $labels.network }} for network {{ . }}{{ end }}{{ with $labels.ovn_node }} on node {{ . }}{{ end }}.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpnorthboundrefuses
  - alert: OVNDHCPAddsFail
    expr: |
      sum by (namespace, ovn_node, segment) (
        ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason="NoWorkloadStarts"}
        unless on (instance) ovn_dhcp_ipam_ovsdb_connected{database="Open_vSwitch"} == 0
      )
      unless on (ovn_node, segment) (
        ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason=~"SiteUnreachable|GatewaySilent|NoBridgeMapping|NoGatewayNode|PortNotBound|NorthboundRefused|DHCPLeaseLost"}
        and on (ovn_node) ALERTS{alertname=~"OVNDHCP(PortsNotBound|SiteUnreachable|LeasesLost|NorthboundRefuses)", alertstate="firing"}
      )
      unless on (segment) ALERTS{alertname="OVNDHCPServerSilent", alertstate="firing"}
      unless on (ovn_node) ALERTS{alertname="OVNDHCPNodeWithoutDaemon", alertstate="firing"}
      unless on (ovn_node) label_replace(ALERTS{alertname="OVNDHCPZoneWithoutController", alertstate="firing"}, "ovn_node", "$1", "ovn_zone", "(.*)")
      unless on () ALERTS{alertname="OVNDHCPNoController", alertstate="firing"}
      unless on (ovn_node) (ovn_dhcp_ipam_node_info and on (instance) ovn_dhcp_ipam_dependency_up == 0)
      unless on () ALERTS{alertname="OVNDHCPDependencyFailing", dependency=~"api-read|node|api-write|ovn-northd", alertstate="firing"}
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.ovn_node }}, {{ $labels.segment }}: no new pod or VM can start, and {{ $value }} are waiting.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpaddsfail
  - alert: OVNDHCPWorkloadsNotStarting
    expr: 'sum by (namespace, ovn_node, network, segment) (ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason="FailedCreatePodSandBox"})'
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.ovn_node }}{{ with $labels.network }}, network {{ . }}{{ end }}{{ with $labels.segment }}, {{ . }}{{ end }}: {{ $value }} pods or VMs can''t start.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpworkloadsnotstarting
  - alert: OVNDHCPClaimsRefused
    expr: 'sum by (namespace, ovn_node, network, segment, reason) (ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason=~"AddressInUse|AddressRefused|MACAddressInUse|DHCPClientIDInUse"})'
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.ovn_node }}, network {{ $labels.network }}, {{ $labels.segment }}: {{ $value }} pod or VM interfaces ask for an IP address, MAC address or DHCP client identifier that is in use or not allowed: {{ $labels.reason }}.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpclaimsrefused
  - alert: OVNDHCPFramesDropped
    expr: |
      sum by (namespace, ovn_node, network, segment, reason) (
        ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason=~".+Dropped|DHCPServerBlocked"}
      )
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.ovn_node }}, network {{ $labels.network }}, {{ $labels.segment }}: the node keeps dropping frames of {{ $value }} pod or VM interfaces: {{ $labels.reason }}.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpframesdropped
  - alert: OVNDHCPFiltersNotInstalled
    expr: 'sum by (namespace, ovn_node, segment) (ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason="FiltersNotInstalled"})'
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.ovn_node }}, {{ $labels.segment }}: {{ $value }} pod or VM interfaces lack some of the node''s nftables rules, such as those against forged DHCP messages.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpfiltersnotinstalled
  - alert: OVNDHCPPortLimit
    expr: 'sum by (namespace, ovn_node, segment) (ovn_dhcp_ipam_findings{impact!="advice", kind!="start", reason="ManyPortsOnNode"})'
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.ovn_node }}, {{ $labels.segment }}: the number of pod and VM interfaces is near or above the node''s port limit.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpportlimit
  # This alert covers every reason that has no alert above, so a new reason needs no new rule.
  - alert: OVNDHCPWorkloadsImpaired
    expr: |
      max by (namespace, ovn_node, network, segment, reason, impact) (ovn_dhcp_ipam_findings{
        impact!="advice", kind!~"network|policy|grant|start",
        reason!~"NodeDaemonNotReady|PortNotBound|SiteUnreachable|LargePacketsLost|GatewaySilent|NoBridgeMapping|NoGatewayNode",
        reason!~"DHCPRenewalUnanswered|DHCPLeaseOverdue|DHCPLeaseLost|NorthboundRefused|NoWorkloadStarts|FailedCreatePodSandBox",
        reason!~"AddressInUse|AddressRefused|MACAddressInUse|DHCPClientIDInUse|.+Dropped|DHCPServerBlocked|FiltersNotInstalled",
        reason!~"ManyPortsOnNode"
      })
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.ovn_node }}{{ with $labels.network }}, network {{ . }}{{ end }}{{ with $labels.segment }}, {{ . }}{{ end }}: ovn-dhcp-ipam reports the problem {{ $labels.reason }} (impact: {{ $labels.impact }}, count: {{ $value }}).'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpworkloadsimpaired
  # The remaining alerts take the maximum, because several controllers can count the same objects.
  - alert: OVNDHCPPolicyNotInForce
    expr: 'max by (namespace, network, reason) (ovn_dhcp_ipam_findings{impact!="advice", kind="policy", reason!="NorthboundRefused"})'
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: '{{ $value }} MultiNetworkPolicy or NetworkQoS objects{{ with $labels.network }} for network {{ . }}{{ end }} are not enforced as written: {{ $labels.reason }}.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcppolicynotinforce
  - alert: OVNDHCPGrantNotInForce
    expr: 'max by (namespace, network, reason) (ovn_dhcp_ipam_findings{impact!="advice", kind="grant", reason!="NorthboundRefused"})'
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: '{{ $value }} NetworkGrants{{ with $labels.network }} for network {{ . }}{{ end }} don''t take full effect: {{ $labels.reason }}.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpgrantnotinforce
  - alert: OVNDHCPNetworkRefused
    expr: 'max by (namespace, network, reason) (ovn_dhcp_ipam_findings{impact!="advice", kind="network", reason!~"NorthboundRefused|UnknownGatewayNode|UnmappedGatewayNode"})'
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: '{{ with $labels.network }}The NetworkAttachmentDefinition {{ . }}{{ else }}A NetworkAttachmentDefinition{{ end }} has an error, so new pods may not start: {{ $labels.reason }}.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpnetworkrefused
  - alert: OVNDHCPGatewayNodeUnusable
    expr: 'max by (namespace, network, reason) (ovn_dhcp_ipam_findings{impact!="advice", kind="network", reason=~"UnknownGatewayNode|UnmappedGatewayNode"})'
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: 'Network {{ $labels.network }} lists a node in ipam.relay.nodes that can''t connect it to the physical network: {{ $labels.reason }}.'
      runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpgatewaynodeunusable
