# Turns the node daemon's observers off, and takes its optional rights away: see docs/installation/minimal.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
components: [../no-dra, ../no-kubevirt, ../no-scheduling]
patches:
- target: {kind: DaemonSet, name: ovn-dhcp-ipam-node}
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --disable-observers=audit,capture,drops,problems,scheduling,site-probes,trace
