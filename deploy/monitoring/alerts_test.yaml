# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
# Each alert fires when it is to, and is quiet when all is well. TestEveryFindingHasAnAlert adds a case for each reason.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
- name: OVNDHCPNoController fires
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="a"}', values: '0x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPNoController
    exp_alerts:
    - exp_labels: {severity: critical, namespace: ovn-dhcp-ipam}
      exp_annotations:
        summary: 'No ovn-dhcp-ipam controller is working, so new pods fail to start and network policies are not updated.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpnocontroller
- name: OVNDHCPNoController is quiet
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="a"}', values: '1x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPNoController
    exp_alerts: []
- name: OVNDHCPZoneWithoutController fires for a controller that is gone, and for one without its database
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_node_zone_info{instance="n1",ovn_zone="a"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_node_zone_info{instance="n2",ovn_zone="b"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="c1"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_controller_zone_synced{instance="c1",ovn_zone="a"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_controller_zone_synced{instance="c2",ovn_zone="b"}', values: '1x5 stale'}
  - {series: 'ovn_dhcp_ipam_controller_zone_synced{instance="c3",ovn_zone="c"}', values: '0x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPZoneWithoutController
    exp_alerts:
    - exp_labels: {severity: critical, ovn_zone: b}
      exp_annotations:
        summary: 'OVN zone b has no working ovn-dhcp-ipam controller, so new pods fail to start there and network policies are not updated.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpzonewithoutcontroller
    - exp_labels: {severity: critical, ovn_zone: c}
      exp_annotations:
        summary: 'OVN zone c has no working ovn-dhcp-ipam controller, so new pods fail to start there and network policies are not updated.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpzonewithoutcontroller
- name: OVNDHCPZoneWithoutController fires for a zone of several nodes, but not for a node that was removed
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="c3"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_controller_zone_synced{instance="c3",ovn_zone="west"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_controller_zone_synced{instance="c1",ovn_zone="east"}', values: '1x5 stale'}
  - {series: 'ovn_dhcp_ipam_node_zone_info{instance="n2",ovn_zone="removed"}', values: '1x4 stale'}
  - {series: 'ovn_dhcp_ipam_controller_zone_synced{instance="c2",ovn_zone="removed"}', values: '1x5 stale'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPZoneWithoutController
    exp_alerts:
    - exp_labels: {severity: critical, ovn_zone: east}
      exp_annotations:
        summary: 'OVN zone east has no working ovn-dhcp-ipam controller, so new pods fail to start there and network policies are not updated.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpzonewithoutcontroller
- name: OVNDHCPZoneWithoutController is quiet for a restart, a replica that doesn't lead, and without zones
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_node_zone_info{instance="n1",ovn_zone="a"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_controller_zone_synced{instance="c1",ovn_zone="a"}', values: '1x15 stale'}
  - {series: 'ovn_dhcp_ipam_controller_zone_synced{instance="c2",ovn_zone="a"}', values: '0x20'}
  - {series: 'ovn_dhcp_ipam_controller_zone_synced{instance="c3"}', values: '0x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPZoneWithoutController
    exp_alerts: []
- name: OVNDHCPZoneWithoutController is quiet if no zone has one, since OVNDHCPNoController fires
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_node_zone_info{instance="n1",ovn_zone="a"}', values: '1x20'}
  alert_rule_test:
  - {eval_time: 5m, alertname: OVNDHCPZoneWithoutController, exp_alerts: []}
  - {eval_time: 18m, alertname: OVNDHCPZoneWithoutController, exp_alerts: []}
- name: OVNDHCPNoOpenvSwitch fires
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_node_info{instance="a",ovn_node="n1"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_ovsdb_connected{database="Open_vSwitch",instance="a"}', values: '0x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPNoOpenvSwitch
    exp_alerts:
    - exp_labels: {severity: critical, database: Open_vSwitch, instance: a}
      exp_annotations:
        summary: 'The ovn-dhcp-ipam daemon on node n1 is not connected to the Open vSwitch database.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpnoopenvswitch
- name: OVNDHCPNoOpenvSwitch is quiet
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_ovsdb_connected{database="Open_vSwitch",instance="a"}', values: '1x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPNoOpenvSwitch
    exp_alerts: []
- name: OVNDHCPNoSouthbound fires
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_ovsdb_connected{database="OVN_Southbound",instance="a"}', values: '0x20'}
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="a"}', values: '1x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPNoSouthbound
    exp_alerts:
    - exp_labels: {severity: warning, database: OVN_Southbound, instance: a}
      exp_annotations:
        summary: 'The ovn-dhcp-ipam controller a is not connected to OVN''s southbound database.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpnosouthbound
- name: OVNDHCPNoSouthbound is quiet
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_ovsdb_connected{database="OVN_Southbound",instance="a"}', values: '0x20'}
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="a"}', values: '0x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPNoSouthbound
    exp_alerts: []
- name: OVNDHCPAddsSlow fires
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_node_cni_duration_seconds_bucket{command="ADD",code="0",instance="a",le="10"}', values: '0+1x40'}
  - {series: 'ovn_dhcp_ipam_node_cni_duration_seconds_bucket{command="ADD",code="0",instance="a",le="20"}', values: '0+9x40'}
  - {series: 'ovn_dhcp_ipam_node_cni_duration_seconds_bucket{command="ADD",code="0",instance="a",le="+Inf"}', values: '0+9x40'}
  alert_rule_test:
  - eval_time: 38m
    alertname: OVNDHCPAddsSlow
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: 'At least 10% of the pods that start on a wait more than ten seconds for a network interface.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpaddsslow
- name: OVNDHCPAddsSlow is quiet
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_node_cni_duration_seconds_bucket{command="ADD",code="0",instance="a",le="20"}', values: '0+9x40'}
  - {series: 'ovn_dhcp_ipam_node_cni_duration_seconds_bucket{command="ADD",code="11",instance="a",le="10"}', values: '0x40'}
  - {series: 'ovn_dhcp_ipam_node_cni_duration_seconds_bucket{command="ADD",code="11",instance="a",le="20"}', values: '0+9x40'}
  - {series: 'ovn_dhcp_ipam_node_cni_duration_seconds_bucket{command="ADD",code="11",instance="a",le="+Inf"}', values: '0+9x40'}
  - {series: 'ovn_dhcp_ipam_node_cni_duration_seconds_bucket{command="ADD",code="0",instance="a",le="10"}', values: '0+9x40'}
  - {series: 'ovn_dhcp_ipam_node_cni_duration_seconds_bucket{command="ADD",code="0",instance="a",le="+Inf"}', values: '0+9x40'}
  alert_rule_test:
  - eval_time: 38m
    alertname: OVNDHCPAddsSlow
    exp_alerts: []
- name: OVNDHCPRefusals fires
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_dhcp_naks_total{instance="a"}', values: '0+1x40'}
  alert_rule_test:
  - eval_time: 28m
    alertname: OVNDHCPRefusals
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: 'A DHCP server keeps refusing (NAK) the requests of pods on a.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcprefusals
- name: OVNDHCPRefusals is quiet
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_dhcp_naks_total{instance="a"}', values: '3x40'}
  alert_rule_test:
  - eval_time: 28m
    alertname: OVNDHCPRefusals
    exp_alerts: []
- name: OVNDHCPAddressTaken fires
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_dhcp_declines_total{instance="a"}', values: '0x20 1x20'}
  alert_rule_test:
  - eval_time: 28m
    alertname: OVNDHCPAddressTaken
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: 'A DHCP server has given a pod on a an IP address that another host or pod already uses.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpaddresstaken
- name: OVNDHCPAddressTaken is quiet
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_dhcp_declines_total{instance="a"}', values: '1x40'}
  alert_rule_test:
  - eval_time: 28m
    alertname: OVNDHCPAddressTaken
    exp_alerts: []
- name: OVNDHCPLeasesNotOnDisk fires
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_dhcp_unwritten_leases{instance="a"}', values: '1x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPLeasesNotOnDisk
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: 'The ovn-dhcp-ipam daemon on a can''t save 1 DHCP leases to disk.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpleasesnotondisk
- name: OVNDHCPLeasesNotOnDisk is quiet
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_dhcp_unwritten_leases{instance="a"}', values: '0x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPLeasesNotOnDisk
    exp_alerts: []
- name: OVNDHCPLeasesNotPublished fires
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_unpublished_leases{instance="a"}', values: '1x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPLeasesNotPublished
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: 'The ovn-dhcp-ipam controller a can''t copy 1 DHCP leases of VMs to the Kubernetes API, so those VMs may not boot on another node during a DHCP outage.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpleasesnotpublished
- name: OVNDHCPLeasesNotPublished is quiet
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_unpublished_leases{instance="a"}', values: '0x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPLeasesNotPublished
    exp_alerts: []
- name: OVNDHCPInternalError fires
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_panics_total{work="read",instance="a"}', values: '1x20'}
  alert_rule_test:
  - eval_time: 5m
    alertname: OVNDHCPInternalError
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: 'The ovn-dhcp-ipam daemon on a has recovered from a panic. Please report this bug.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpinternalerror
- name: OVNDHCPInternalError is quiet
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_panics_total{work="read",instance="a"}', values: '1x80'}
  alert_rule_test:
  - eval_time: 70m
    alertname: OVNDHCPInternalError
    exp_alerts: []
- name: OVNDHCPCleanupPending fires
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_node_attachments{state="leaving",instance="a"}', values: '1x50'}
  alert_rule_test:
  - eval_time: 45m
    alertname: OVNDHCPCleanupPending
    exp_alerts:
    - exp_labels: {severity: warning, state: leaving, instance: a}
      exp_annotations:
        summary: '1 network interfaces of deleted pods on a can''t be cleaned up.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpcleanuppending
- name: OVNDHCPCleanupPending is quiet
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_node_attachments{state="live",instance="a"}', values: '1x50'}
  alert_rule_test:
  - eval_time: 45m
    alertname: OVNDHCPCleanupPending
    exp_alerts: []
- name: OVNDHCPNorthboundSlow fires
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_event_duration_seconds_bucket{instance="a",le="4.096"}', values: '0+1x40'}
  - {series: 'ovn_dhcp_ipam_controller_event_duration_seconds_bucket{instance="a",le="16.384"}', values: '0+9x40'}
  - {series: 'ovn_dhcp_ipam_controller_event_duration_seconds_bucket{instance="a",le="+Inf"}', values: '0+9x40'}
  alert_rule_test:
  - eval_time: 38m
    alertname: OVNDHCPNorthboundSlow
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: 'The ovn-dhcp-ipam controller a takes more than four seconds to write changes to OVN''s northbound database.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpnorthboundslow
- name: OVNDHCPNorthboundSlow is quiet
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_event_duration_seconds_bucket{instance="a",le="4.096"}', values: '0+9x40'}
  - {series: 'ovn_dhcp_ipam_controller_event_duration_seconds_bucket{instance="a",le="+Inf"}', values: '0+9x40'}
  alert_rule_test:
  - eval_time: 38m
    alertname: OVNDHCPNorthboundSlow
    exp_alerts: []
- name: OVNDHCPTunnelKeysExhausted fires
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_problems_total{reason="TunnelKeysExhausted"}', values: '1+1x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPTunnelKeysExhausted
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: 'A network has more ports than OVN has tunnel keys, so new pods fail to start.'
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcptunnelkeysexhausted
- name: OVNDHCPTunnelKeysExhausted is quiet
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_problems_total{reason="TunnelKeysExhausted"}', values: '3x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPTunnelKeysExhausted
    exp_alerts: []
- name: OVNDHCPNodeWithoutDaemon fires after five minutes, but not for a restart or a node that was removed
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_node_attachments{instance="c",ovn_node="n1"}', values: '3x20'}
  - {series: 'ovn_dhcp_ipam_node_info{instance="n1:9412",ovn_node="n1"}', values: '1 stale'}
  - {series: 'ovn_dhcp_ipam_controller_node_attachments{instance="c",ovn_node="n2"}', values: '3x20'}
  - {series: 'ovn_dhcp_ipam_node_info{instance="n2:9412",ovn_node="n2"}', values: '1 stale _ _ 1x16'}
  - {series: 'ovn_dhcp_ipam_controller_node_attachments{instance="c",ovn_node="n3"}', values: '3 stale'}
  alert_rule_test:
  - {eval_time: 5m, alertname: OVNDHCPNodeWithoutDaemon, exp_alerts: []}
  - eval_time: 6m
    alertname: OVNDHCPNodeWithoutDaemon
    exp_alerts:
    - exp_labels: {severity: critical, ovn_node: n1}
      exp_annotations:
        summary: "Node n1 has no working ovn-dhcp-ipam daemon that Prometheus can reach, so the DHCP leases of its pods may not be renewed."
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpnodewithoutdaemon
- name: OVNDHCPNodeWithoutDaemon fires if the zone's controller is gone too, unless the node was drained
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_node_attachments{instance="c",ovn_node="n1"}', values: '3 3 stale'}
  - {series: 'ovn_dhcp_ipam_controller_zone_synced{instance="c",ovn_zone="n1"}', values: '1 1 stale'}
  - {series: 'ovn_dhcp_ipam_controller_node_attachments{instance="d",ovn_node="n2"}', values: '3 0 stale'}
  - {series: 'ovn_dhcp_ipam_controller_zone_synced{instance="d",ovn_zone="n2"}', values: '1 1 stale'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPNodeWithoutDaemon
    exp_alerts:
    - exp_labels: {severity: critical, ovn_node: n1}
      exp_annotations:
        summary: "Node n1 has no working ovn-dhcp-ipam daemon that Prometheus can reach, so the DHCP leases of its pods may not be renewed."
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpnodewithoutdaemon
- name: A silent server pages once for all networks of a VLAN, and again when leases are lost
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="c"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="DHCPRenewalUnanswered",impact="at-risk",ovn_node="n1",network="shop/lan",segment="physnet VLAN 10"}', values: '30x9 stale'}
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="DHCPRenewalUnanswered",impact="at-risk",ovn_node="n1",network="bank/lan",segment="physnet VLAN 10"}', values: '10x9 stale'}
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="DHCPLeaseLost",impact="outage",ovn_node="n1",network="shop/lan",segment="physnet VLAN 10"}', values: '_x10 30x10'}
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="NoWorkloadStarts",impact="outage",ovn_node="n1",network="shop/lan",segment="physnet VLAN 10"}', values: '2x20'}
  alert_rule_test:
  - eval_time: 1m
    alertname: OVNDHCPServerSilent
    exp_alerts:
    - exp_labels: {severity: critical, ovn_node: n1, segment: physnet VLAN 10}
      exp_annotations:
        summary: "Node n1, physnet VLAN 10: the DHCP server does not answer the lease renewals of 40 pod or VM interfaces."
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpserversilent
  - eval_time: 12m
    alertname: OVNDHCPLeasesLost
    exp_alerts:
    - exp_labels: {severity: critical, ovn_node: n1, segment: physnet VLAN 10}
      exp_annotations:
        summary: "Node n1, physnet VLAN 10: 30 pod or VM interfaces have lost their DHCP lease."
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpleaseslost
  - {eval_time: 11m, alertname: OVNDHCPAddsFail, exp_alerts: []}
  - {eval_time: 18m, alertname: OVNDHCPAddsFail, exp_alerts: []}
- name: A VLAN that is cut off pages once, and doesn't hide the fault of another
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="c"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="SiteUnreachable",impact="outage",ovn_node="n1",network="shop/lan",segment="physnet VLAN 10"}', values: '40x20'}
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="NoBridgeMapping",impact="outage",ovn_node="n1",network="shop/lan",segment="physnet VLAN 10"}', values: '40x20'}
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="DHCPRenewalUnanswered",impact="at-risk",ovn_node="n1",network="shop/lan",segment="physnet VLAN 10"}', values: '30x20'}
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="DHCPLeaseLost",impact="outage",ovn_node="n1",network="shop/lan",segment="physnet VLAN 10"}', values: '10x20'}
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="NoWorkloadStarts",impact="outage",ovn_node="n1",network="shop/lan",segment="physnet VLAN 10"}', values: '2x20'}
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="NoWorkloadStarts",impact="outage",ovn_node="n1",network="shop/dmz",segment="physnet VLAN 20"}', values: '3x20'}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPSiteUnreachable
    exp_alerts:
    - exp_labels: {severity: critical, ovn_node: n1, segment: physnet VLAN 10}
      exp_annotations:
        summary: "Node n1, physnet VLAN 10: 40 pod or VM interfaces can't reach the physical network, or lose large packets."
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpsiteunreachable
  - {eval_time: 18m, alertname: OVNDHCPServerSilent, exp_alerts: []}
  - {eval_time: 18m, alertname: OVNDHCPLeasesLost, exp_alerts: []}
  - eval_time: 18m
    alertname: OVNDHCPAddsFail
    exp_alerts:
    - exp_labels: {severity: critical, ovn_node: n1, segment: physnet VLAN 20}
      exp_annotations:
        summary: "Node n1, physnet VLAN 20: no new pod or VM can start, and 3 are waiting."
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpaddsfail
- name: A stopped server has one alert, although it affects the nodes differently
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="c"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_findings{kind="workload",reason="DHCPLeaseOverdue",impact="outage",ovn_node="n1",segment="10"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_findings{kind="workload",reason="DHCPLeaseLost",impact="outage",ovn_node="n2",segment="10"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_findings{kind="workload",reason="NoWorkloadStarts",impact="outage",ovn_node="n3",segment="10"}', values: '2x20'}
  promql_expr_test:
  - eval_time: 12m
    expr: count by (alertname) (ALERTS{alertstate="firing"})
    exp_samples: [{labels: '{alertname="OVNDHCPServerSilent"}', value: 1}]
- name: A finding that is too brief for its own alert doesn't delay OVNDHCPAddsFail
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="c"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_findings{kind="workload",reason="DHCPLeaseLost",impact="outage",ovn_node="n1",segment="10"}', values: '_x6 1 stale'}
  - {series: 'ovn_dhcp_ipam_findings{kind="workload",reason="NoWorkloadStarts",impact="outage",ovn_node="n1",segment="10"}', values: '2x20'}
  promql_expr_test:
  - eval_time: 12m
    expr: count by (alertname) (ALERTS{alertstate="firing"})
    exp_samples: [{labels: '{alertname="OVNDHCPAddsFail"}', value: 1}]
- name: OVNDHCPAddsFail is quiet without a controller
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="NoWorkloadStarts",impact="outage",ovn_node="n1",network="shop/lan",segment="physnet VLAN 10"}', values: '2x20'}
  alert_rule_test:
  - {eval_time: 18m, alertname: OVNDHCPAddsFail, exp_alerts: []}
- name: OVNDHCPAddsFail is quiet without the zone's controller
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="NoWorkloadStarts",impact="outage",ovn_node="n1",network="shop/lan",segment="physnet VLAN 10"}', values: '2x20'}
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="c"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_controller_zone_synced{instance="c",ovn_zone="n2"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_controller_zone_synced{instance="d",ovn_zone="n1"}', values: '0x20'}
  alert_rule_test:
  - {eval_time: 18m, alertname: OVNDHCPAddsFail, exp_alerts: []}
- name: OVNDHCPAddsFail is quiet without Open vSwitch
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="NoWorkloadStarts",impact="outage",ovn_node="n1",network="shop/lan",segment="physnet VLAN 10"}', values: '2x20'}
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="c"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_ovsdb_connected{database="Open_vSwitch",instance="a"}', values: '0x20'}
  alert_rule_test:
  - {eval_time: 18m, alertname: OVNDHCPAddsFail, exp_alerts: []}
- name: A mistyped VLAN is a warning, however often its ADD is repeated
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="c"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="FailedCreatePodSandBox",impact="outage",ovn_node="n1",network="shop/lan",segment="physnet VLAN 10"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_node_cni_duration_seconds_count{command="ADD",code="11",instance="a"}', values: '0+2x20'}
  alert_rule_test:
  - {eval_time: 18m, alertname: OVNDHCPAddsFail, exp_alerts: []}
  - eval_time: 10m
    alertname: OVNDHCPWorkloadsNotStarting
    exp_alerts:
    - exp_labels: {severity: warning, ovn_node: n1, network: shop/lan, segment: physnet VLAN 10}
      exp_annotations:
        summary: "Node n1, network shop/lan, physnet VLAN 10: 1 pods or VMs can't start."
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpworkloadsnotstarting
- name: A policy counts once, although each zone reports it
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_findings{instance="c",kind="policy",reason="NetworkUnusable",impact="at-risk",network="shop/lna"}', values: '2x20'}
  - {series: 'ovn_dhcp_ipam_findings{instance="d",kind="policy",reason="NetworkUnusable",impact="at-risk",network="shop/lna"}', values: '2x20'}
  alert_rule_test:
  - {eval_time: 4m, alertname: OVNDHCPPolicyNotInForce, exp_alerts: []}
  - eval_time: 5m
    alertname: OVNDHCPPolicyNotInForce
    exp_alerts:
    - exp_labels: {severity: warning, network: shop/lna, reason: NetworkUnusable}
      exp_annotations:
        summary: "2 MultiNetworkPolicy or NetworkQoS objects for network shop/lna are not enforced as written: NetworkUnusable."
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcppolicynotinforce
- name: Disabled observers raise one alert for each that alerts rest on, and no other
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="c"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_controller_node_attachments{instance="c",ovn_node="n1"}', values: '3x20'}
  - {series: 'ovn_dhcp_ipam_node_info{instance="a",ovn_node="n1"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_node_disabled_observers{instance="a",observer="audit"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_node_disabled_observers{instance="a",observer="capture"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_node_disabled_observers{instance="a",observer="drops"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_node_disabled_observers{instance="a",observer="problems"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_node_disabled_observers{instance="a",observer="scheduling"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_node_disabled_observers{instance="a",observer="site-probes"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_node_disabled_observers{instance="a",observer="trace"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_node_disabled_observers{instance="b",observer="drops"}', values: '1x20'}
  promql_expr_test:
  - {eval_time: 18m, expr: 'ALERTS{alertname!="OVNDHCPObserverDisabled"}', exp_samples: []}
  alert_rule_test:
  - eval_time: 18m
    alertname: OVNDHCPObserverDisabled
    exp_alerts:
    - exp_labels: {severity: info, observer: drops}
      exp_annotations:
        summary: "The observer drops is turned off on 2 nodes, so OVNDHCPFramesDropped can't fire for them."
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpobserverdisabled
    - exp_labels: {severity: info, observer: problems}
      exp_annotations:
        summary: "The observer problems is turned off on 1 nodes, so no alert reports the problems of their workloads, such as OVNDHCPServerSilent, OVNDHCPLeasesLost, OVNDHCPSiteUnreachable, OVNDHCPPortsNotBound or OVNDHCPAddsFail."
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpobserverdisabled
    - exp_labels: {severity: info, observer: site-probes}
      exp_annotations:
        summary: "The observer site-probes is turned off on 1 nodes, so OVNDHCPSiteUnreachable fires there only for a missing bridge mapping or gateway node."
        runbook_url: https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/monitoring.md#ovndhcpobserverdisabled
- name: A disabled observer silences neither unanswered renewals nor a missing daemon
  interval: 1m
  input_series:
  - {series: 'ovn_dhcp_ipam_controller_leading{instance="c"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_node_info{instance="a",ovn_node="n1"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_node_disabled_observers{instance="a",observer="site-probes"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_findings{instance="a",kind="workload",reason="DHCPRenewalUnanswered",impact="at-risk",ovn_node="n1",segment="physnet VLAN 10"}', values: '1x20'}
  - {series: 'ovn_dhcp_ipam_controller_node_attachments{instance="c",ovn_node="n2"}', values: '3x20'}
  - {series: 'ovn_dhcp_ipam_node_info{instance="b",ovn_node="n2"}', values: '1x8 stale'}
  - {series: 'ovn_dhcp_ipam_node_disabled_observers{instance="b",observer="problems"}', values: '1x8 stale'}
  promql_expr_test:
  - eval_time: 18m
    expr: 'count by (alertname, ovn_node) (ALERTS{severity="critical", alertstate="firing"})'
    exp_samples:
    - {labels: '{alertname="OVNDHCPServerSilent", ovn_node="n1"}', value: 1}
    - {labels: '{alertname="OVNDHCPNodeWithoutDaemon", ovn_node="n2"}', value: 1}
