{{- /*
A container gets single directories of the host's /run, because /run itself has the container runtime's socket.
The templates collect these directories in a dict of mounts, whose keys are the paths. A directory has the same
path on the host and in the container. Each value is a dict with these optional keys:

  readOnly   the container can't change the directory; it can still connect to sockets
  mustExist  another program makes the directory, and the pod waits for it
  propagate  the container sees what the host mounts there later
  proxied    only the sidecar appctl-proxy gets the directory, and the container gets the sidecar's socket in its place
*/}}

{{- /* The given path as /var/run/DIRECTORY if it is below /run or /var/run. It is empty otherwise. */}}
{{- define "ovn-dhcp-ipam.belowRun" -}}
{{- if regexMatch "^(/var)?/run/" (clean .) -}}
/var{{ clean . | trimPrefix "/var" }}
{{- end -}}
{{- end }}

{{- /* The last value that arguments give a flag, given the arguments and the flag. */}}
{{- define "ovn-dhcp-ipam.flagValue" -}}
{{- $prefix := printf "%s=" (last .) }}
{{- $value := "" }}
{{- range first . }}
{{- if hasPrefix $prefix . }}
{{- $value = trimPrefix $prefix . }}
{{- end }}
{{- end }}
{{- $value }}
{{- end }}

{{- /* Adds the directory of the pods' network namespaces, given the mounts and the values. */}}
{{- define "ovn-dhcp-ipam.addNetnsMount" -}}
{{- $netns := ((last .).paths).netns | default "/var/run/netns" }}
{{- $_ := set (first .) (clean $netns) (dict "propagate" true) }}
{{- end }}

{{- /* Adds the directories in /run and /var/run that the user's arguments name, given the mounts and the arguments. */}}
{{- define "ovn-dhcp-ipam.addArgumentMounts" -}}
{{- $mounts := first . }}
{{- $directoryFlags := list "--cni-bin-dir" "--host-prefix" "--objects" "--ovn-run-dir" "--proc" "--state-dir" "--sysfs" }}
{{- range last . }}
{{- $argument := splitn "=" 2 . }}
{{- range splitList "," ($argument._1 | default "") }}
{{- $path := trimPrefix "unix:" . | clean }}
{{- $directory := ternary $path (dir $path) (has $argument._0 $directoryFlags) }}
{{- /* kubelet expands $(VARIABLE) in arguments, but not in the paths of volumes. */}}
{{- $directory = regexReplaceAll "/[^/]*\\$\\(.*" $directory "" }}
{{- $isInRun := regexMatch "^(/var)?/run(/|$)" $directory }}
{{- $isToken := hasPrefix "/var/run/secrets/kubernetes.io" $directory }}
{{- if and $isInRun (not $isToken) }}
{{- $_ := set $mounts $directory (dict "propagate" true) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The name of the volume for a path. A hash stands for a path that would give an invalid or ambiguous name. */}}
{{- define "ovn-dhcp-ipam.volumeName" -}}
{{- if regexMatch "^(/var)?/run/[a-z0-9-]{0,50}[a-z0-9]$" . -}}
{{ trimPrefix "/" . | replace "/" "-" }}
{{- else -}}
host-{{ sha256sum . | trunc 12 }}
{{- end -}}
{{- end }}

{{- /* The items of a container's volumeMounts, given the mounts. */}}
{{- define "ovn-dhcp-ipam.volumeMounts" -}}
{{- range $path, $mount := . }}
- name: {{ if $mount.proxied }}appctl-proxy{{ else }}{{ include "ovn-dhcp-ipam.volumeName" $path }}{{ end }}
  mountPath: {{ quote $path }}
  {{- if $mount.readOnly }}
  readOnly: true
  {{- end }}
  {{- if $mount.propagate }}
  mountPropagation: HostToContainer
  {{- end }}
{{- end }}
{{- end }}

{{- /* The items of a pod's volumes, given the mounts. */}}
{{- define "ovn-dhcp-ipam.volumes" -}}
{{- range $path, $mount := . }}
- name: {{ include "ovn-dhcp-ipam.volumeName" $path }}
  hostPath: {path: {{ quote $path }}, type: {{ if $mount.mustExist }}Directory{{ else }}DirectoryOrCreate{{ end }}}
{{- end }}
{{- end }}

{{- /* Adds the directories that the node daemon uses, given the mounts and the values. */}}
{{- define "ovn-dhcp-ipam.addNodeMounts" -}}
{{- $mounts := first . }}
{{- $values := last . }}
{{- $args := $values.node.args }}
{{- $_ := set $mounts "/run/cni" (dict "readOnly" true) }}

{{- /* The directory of Open vSwitch. */}}
{{- $ovs := include "ovn-dhcp-ipam.belowRun" (($values.paths).ovsRun | default "/var/run/openvswitch") }}
{{- $database := include "ovn-dhcp-ipam.flagValue" (list $args "--ovs-db") }}
{{- if $database }}
{{- $ovs = trimPrefix "unix:" $database | dir }}
{{- else if $ovs }}
{{- $_ := set $mounts $ovs (dict "readOnly" true "mustExist" true) }}
{{- end }}

{{- /*
The daemon looks for ovn-controller's control socket there, and in the directories ovn and ovn-ic next to it. These can
have the sockets of OVN's databases too, so only the sidecar gets them. They are left out if OVN has its sockets in the
directory of Open vSwitch, as with OVN-Kubernetes' chart.
*/}}
{{- $ovnRun := ($values.paths).ovnRun | default "/var/run/openvswitch" }}
{{- $hasZones := eq (include "ovn-dhcp-ipam.form" (dict "Values" $values)) "interconnect" }}
{{- $namesDatabase := include "ovn-dhcp-ipam.flagValue" (list $values.controller.args "--nb") }}
{{- $sharesDirectory := and $hasZones (not $namesDatabase) (eq (include "ovn-dhcp-ipam.belowRun" $ovnRun) $ovs) }}
{{- if and (not $sharesDirectory) (include "ovn-dhcp-ipam.belowRun" $ovs) (not (include "ovn-dhcp-ipam.flagValue" (list $args "--ovn-run-dir"))) }}
{{- $databasePaths := printf "%s/ %s" $ovnRun (join " " $values.controller.args) }}
{{- $name := ternary "ovn-ic" "ovn" (contains "/ovn-ic/" $databasePaths) }}
{{- $ovn := printf "%s/%s" (dir $ovs) $name }}
{{- if not (or (hasKey $mounts $ovn) (contains "$(" $ovn)) }}
{{- $_ := set $mounts $ovn (dict "readOnly" true "proxied" true) }}
{{- end }}
{{- end }}

{{- /* --ovn-run-dir may also be outside /run. A path below /host refers to one of the container's other mounts. */}}
{{- $ovnRunDir := include "ovn-dhcp-ipam.flagValue" (list $args "--ovn-run-dir") | clean }}
{{- if and (regexMatch "^/[^$]+$" $ovnRunDir) (not (hasPrefix "/host/" $ovnRunDir)) }}
{{- $_ := set $mounts $ovnRunDir (dict "readOnly" true) }}
{{- end }}

{{- /* The directory of the daemon's own socket. */}}
{{- if not (include "ovn-dhcp-ipam.flagValue" (list $args "--cni-socket")) }}
{{- $plugin := ternary "ovn-k8s-cni-overlay" "ovn-dhcp" (eq (include "ovn-dhcp-ipam.form" (dict "Values" $values)) "in-place") }}
{{- $plugin = include "ovn-dhcp-ipam.flagValue" (list $args "--plugin-type") | default $plugin }}
{{- $_ := set $mounts (printf "/var/run/%s" (ternary "ovn-kubernetes" $plugin (eq $plugin "ovn-k8s-cni-overlay"))) (dict) }}
{{- end }}

{{- include "ovn-dhcp-ipam.addNetnsMount" . }}
{{- include "ovn-dhcp-ipam.addArgumentMounts" (list $mounts $args) }}
{{- end }}
