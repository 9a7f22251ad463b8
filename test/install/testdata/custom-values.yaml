paths:
  cniBin: /srv/cni/
  kubelet: /srv/kubelet/
  ovsRun: /runtime/ovs
  ovnRun: /srv/ovn
clusterID: "site: east"
annotationKey: k8s.ovn.org/pod-networks
monitorLabels: {release: prometheus}
global: {anything: goes}
node:
  args: [--probe]
  nodeSelector: {lan: "true"}
  tolerations: [{key: lan, operator: Exists}]
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - matchExpressions: [{key: rack, operator: Exists}]
  priorityClassName: high
controller:
  priorityClassName: higher
