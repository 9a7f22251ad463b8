# "kubectl ovn-dhcp preflight" prints the values that fit a cluster.
# "make generate" writes docs/reference/chart-values.md from the comment above each value.

# How your cluster runs OVN: `in-place` (without OVN-Kubernetes), `beside-ovn-kubernetes` (with central databases) or `interconnect` (with databases on each
# node). With `form: dhcp`, the chart installs only a daemon for the CNI `dhcp` plugin. See docs/installation/kubernetes.md.
form: ""
# The previous name of `form`, which still works.
overlay: ""
# Sets `form` if you leave `form` empty. The chart's own values files set `defaultForm`, so that you can override them with `form`.
defaultForm: in-place

image:
  # The repository that you pushed the image to. No image is published in the default repository, so you must push your own.
  repository: ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam
  # The image's tag, by default the chart's `appVersion`. To pin a digest, append `@sha256:…`.
  tag: ""
  # The image pull policy.
  pullPolicy: IfNotPresent
# Secrets in the daemons' namespace for pulling the image, such as `[{name: registry}]`.
imagePullSecrets: []

# For the `condition` of a chart that has this chart as a dependency.
# enabled:
# The daemons' namespace, by default the release's. The namespace must exist.
namespaceOverride: ""
# Labels for all of the chart's objects, and for the pods.
commonLabels: {}
# Annotations for all of the chart's objects.
commonAnnotations: {}
# Labels for all pods. Each daemon has this value too, as in `node.podLabels`.
podLabels: {}
# Annotations for all pods. Each daemon has this value too.
podAnnotations: {}
# Environment variables for all containers, such as `[{name: NO_PROXY, value: 10.96.0.1}]`. Each daemon has this value too.
extraEnv: []

databases:
  # OVN's central northbound database, such as `tcp:10.0.0.1:6641`. To pass a comma-separated list, use `--set-literal` or a values file. If a cluster with central
  # databases leaves this value empty, the controllers wait for you to create the ConfigMap `ovn-databases`.
  northbound: ""
  # OVN's central southbound database, such as `tcp:10.0.0.1:6642`.
  southbound: ""

# The values below `paths` are directories of the host.
paths:
  # The directory where Multus looks for CNI plugins.
  cniBin: /opt/cni/bin
  # The kubelet's `--root-dir`.
  kubelet: /var/lib/kubelet
  # The directory of the pods' network namespaces, exactly as the container runtime passes it to CNI plugins. With CRI-O, this is the subdirectory `netns` of
  # its `namespaces_dir`. With `netns_mounts_under_state_dir`, containerd uses `/run/containerd/io.containerd.grpc.v1.cri/netns`.
  netns: /var/run/netns
  # The directory that contains Open vSwitch's socket `db.sock`.
  ovsRun: /var/run/openvswitch
  # With `form: interconnect`, the directory that contains OVN's sockets `ovnnb_db.sock` and `ovnsb_db.sock`.
  ovnRun: /var/run/openvswitch

# The ID from which MAC addresses are derived, by default the UID of the namespace `kube-system`. Give a rebuilt cluster its predecessor's ID, so that DHCP reservations
# still match.
clusterID: ""

# The pod annotation that stores the addresses: `k8s.ovn.org/pod-networks` or `ovn-dhcp-ipam/pod-networks`. By default, the controller chooses the annotation at
# its first start. Set it if an installation shares OVN-Kubernetes' annotation and you use `helm template` or Argo CD. Don't change `annotationKey` while pods run on DHCP networks.
annotationKey: ""

# Ranges of static addresses, such as `[{network: lan, range: 192.0.2.10-192.0.2.49, subnet: 192.0.2.0/24, gateway: 192.0.2.1, namespaces: [default]}]`. Changing
# `staticRanges` restarts the controllers, so prefer to allow static addresses with NetworkGrant objects. See docs/reference/grants.md.
staticRanges: []

# Prefixes of the label keys that policies, QoS and NetworkGrants read from a VirtualMachine instead of its pod. Setting `vmLabelPrefixes` lets the controller
# read all VirtualMachines. See docs/guides/policies.md.
vmLabelPrefixes: []

# Alongside OVN-Kubernetes, lets ovn-dhcp-ipam serve the ClusterUserDefinedNetworks with the label `ovn-dhcp-ipam/serve: "true"`. `labelledNetworks` needs Kubernetes 1.36.
# To use `labelledNetworks` with `helm template`, add `--api-versions admissionregistration.k8s.io/v1/MutatingAdmissionPolicy`. See docs/guides/networks.md.
labelledNetworks: false

dhcpPlugin:
  # Uses the standard CNI `dhcp` plugin as the pods' DHCP client, instead of the node daemon's own client. See docs/guides/cni-dhcp-daemon.md.
  enabled: false
  # Runs a daemon for the CNI `dhcp` plugin on each node. By default, the daemon runs if `dhcpPlugin.enabled` is true.
  # daemon:
  # Extra flags for the CNI `dhcp` daemon.
  args: []
  # The resources of the CNI `dhcp` daemon, which by default requests 10m CPU and 45Mi memory.
  resources: {}
  # The CNI `dhcp` daemon's update strategy, as in `node.updateStrategy`.
  updateStrategy: {}

# The networks that the pods of all namespaces may use. Each element is a namespace, `NAMESPACE/NAME` of one NetworkAttachmentDefinition,
# or `*` for all namespaces. Without a list, the namespace `default` is shared. See docs/guides/networks.md.
sharedNetworks: null

vfio:
  # Gives the node daemon the host access that VMs with SR-IOV (`vfio-pci`) need. See docs/guides/sr-iov.md.
  enabled: false

# Keeps the addresses in Multus' `network-status` annotation current, and lets the node daemon write that annotation.
# See docs/guides/pod-interfaces.md.
# updateNetworkStatus: true

# Each `rights.*` value gives the node daemon the permissions for one feature. Set the `rights.*` values of features that you don't use to `false`.
rights:
  # Lets the node daemon read ResourceSlices, so that pods can use virtual functions from ResourceClaims.
  dra: true
  # Lets the node daemon read VirtualMachineInstances and their migrations, so that VMs can migrate to another namespace.
  kubevirt: true
  # Lets the node daemon tell the scheduler which networks its node reaches. Turn off scheduling by network (docs/guides/scheduling.md) before you
  # withdraw this permission, or the Nodes keep advertising outdated extended resources.
  scheduling: true

# Gives the daemons the capability DAC_OVERRIDE, to open sockets that other users own. Set `nonRootSockets` if Open vSwitch or OVN runs as a non-root user, as on RHEL.
nonRootSockets: false
# The SELinux options of the pods that mount host directories. Set `seLinuxOptions` to `{type: spc_t}` if SELinux is enforcing.
seLinuxOptions: {}
# On OpenShift, grants the security context constraint `privileged` to the pods that mount host directories, and `nonroot-v2` to the others.
securityContextConstraints: false

# Creates monitors and alerts for the Prometheus Operator. See docs/operations/prometheus.md.
monitoring: false
# The labels by which your Prometheus selects monitors and rules, such as `{release: prometheus}`.
monitorLabels: {}
# The `NAMESPACE/NAME` of Prometheus' service account, which `monitoring` allows to discover the daemons' pods. On OpenShift (`securityContextConstraints`), the
# chart gives `monitoring/prometheus-k8s` no permissions, because any user could create that account.
prometheusServiceAccount: monitoring/prometheus-k8s
# A Secret with `tls.crt`, `tls.key` and `ca.crt` for the node daemons' metrics. The certificate must be valid for `ovn-dhcp-ipam-node.NAMESPACE.svc`.
metricsCertificate: ""

# Pods can use DHCP networks only on nodes that run the node daemon. With `form: dhcp`, the values below `node` configure the CNI `dhcp` daemon.
node:
  # Extra flags for the node daemon, each written as `--flag=value`. See docs/reference/cli.md.
  # If a flag names a path below `/run` or `/var/run`, the chart mounts that path's directory. Never give a flag a path like `/run/FILE` or
  # `/var/run/FILE`, because the chart would mount the whole directory, including the container runtime's socket.
  args: []
  # The observers to turn off: `audit`, `capture`, `drops`, `problems`, `scheduling`, `site-probes` or `trace`. Listing `scheduling` also withdraws its
  # permissions, as `rights.scheduling: false` does. See docs/installation/minimal.md.
  disabledObservers: []
  # The resources of the node daemon, which by default requests 10m CPU and 60Mi memory. See docs/reference/performance.md.
  resources: {}
  # The resources of the init container `install`, by default those of the node daemon.
  initResources: {}
  # The resources of each of the sidecars `appctl-proxy` and `restore-plugin`, which by default request 1m CPU and 10Mi memory, and have the node daemon's limits.
  sidecarResources: {}
  # Whether the sidecar `restore-plugin` runs, which installs the CNI plugin again if its file is deleted or damaged.
  restorePlugin: true
  # The DaemonSet's update strategy, by default `{rollingUpdate: {maxUnavailable: 10%}}`. `maxSurge` must be 0.
  updateStrategy: {}
  # The node daemon's node selector, besides `kubernetes.io/os: linux`.
  nodeSelector: {}
  # The node daemon's tolerations, by default for all taints.
  tolerations: [{operator: Exists}]
  # The node daemon's affinity. The daemon avoids data processing units (DPUs) and their hosts, unless you select them by the label `k8s.ovn.org/dpu` or `k8s.ovn.org/dpu-host`, or by OpenShift's labels for them.
  affinity: {}
  # The node daemon's priority class.
  priorityClassName: system-node-critical
  # The node daemon's port for probes and metrics on 127.0.0.1: by default 9411 with `form: in-place`, and otherwise 9413.
  # localPort:

# If each node has its own OVN databases (`form: interconnect`), a controller runs beside every node daemon, wherever the `node.*` values place it.
controller:
  # Extra flags for the controller, written as in `node.args`.
  args: []
  # The resources of the controller, which by default requests 10m CPU and 60Mi memory.
  resources: {}
  # The update strategy of the controllers' Deployment or DaemonSet.
  updateStrategy: {}
  # The controllers' priority class, by default `system-cluster-critical`, or `system-node-critical` with `form: interconnect`.
  priorityClassName: ""
  # How many lines per second each rule of a network policy may log on each node.
  # aclLoggingRateLimit: 20
  # The number of controllers.
  # replicas: 2
  # The controller's node selector, besides `kubernetes.io/os: linux`.
  # nodeSelector: {}
  # The controller's tolerations, by default for the taints of control plane nodes.
  # tolerations:
  # The controller's affinity, by default a preference for control plane nodes.
  # affinity:

# The optional Services daemon writes the EndpointSlices of Services on DHCP networks. See docs/guides/services.md.
services:
  # Runs the Services daemon.
  enabled: false
  # Extra flags for the Services daemon.
  args: []
  # The resources of the Services daemon, which by default requests 10m CPU and 60Mi memory.
  resources: {}
  # The update strategy of the Services daemon's Deployment.
  updateStrategy: {}
  # The Services daemon's priority class.
  # priorityClassName: system-cluster-critical
  # The number of Services daemons.
  # replicas: 2
  # The Services daemon's node selector, besides `kubernetes.io/os: linux`.
  # nodeSelector: {}
  # The Services daemon's tolerations, by default for the taints of control plane nodes.
  # tolerations:
  # The Services daemon's affinity, by default a preference for control plane nodes.
  # affinity:

# With `form: interconnect`, a separate pod installs the CRD of NetworkGrant.
crdInstaller:
  # The CRD installer's resources, by default those of the controller.
  resources: {}
  # The CRD installer's node selector, besides `kubernetes.io/os: linux`.
  nodeSelector: {}
  # The CRD installer's tolerations, besides those for the control plane's taints.
  tolerations: []
