name: Bug report
description: A pod or VM has no address, or something else doesn't work as the manual says.
labels: [bug]
body:
- type: markdown
  attributes:
    value: |
      [Troubleshooting](https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/blob/main/docs/operations/troubleshooting.md) may already have the answer.
      This issue will be public. Remove addresses and names that you don't want to show, and report vulnerabilities
      [privately](https://github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/security/advisories/new).
- type: textarea
  id: problem
  attributes:
    label: What happened?
    description: Say what you did, what you expected, and what happened instead.
  validations: {required: true}
- type: textarea
  id: trace
  attributes:
    label: Output of trace
    description: >-
      Run `kubectl ovn-dhcp trace pod/NAME -n NAMESPACE -o json` for an affected pod, or use `vm/NAME` for a VM.
      If the problem is with the installation, run `kubectl ovn-dhcp preflight -o json` instead.
    render: json
  validations: {required: true}
- type: textarea
  id: network
  attributes:
    label: The network
    description: The NetworkAttachmentDefinition or ClusterUserDefinedNetwork.
    render: yaml
- type: textarea
  id: versions
  attributes:
    label: Versions and form
    value: |
      - ovn-dhcp-ipam (the image's tag, and `kubectl ovn-dhcp version`):
      - Form (in-place, beside-ovn-kubernetes, interconnect, dhcp or standalone):
      - Kubernetes, OVN-Kubernetes and KubeVirt:
      - OVN and Open vSwitch:
      - DHCP server and relay:
  validations: {required: true}
- type: textarea
  id: bundle
  attributes:
    label: Bundle
    description: >-
      Run `kubectl ovn-dhcp bundle` while the fault lasts, review the archive, and drop it here. If you can't share it,
      paste what the pod's node daemon and the controller logged at the time.
