# Installs only the daemon for the CNI dhcp plugin, for clusters that use that plugin with bridge, macvlan
# or similar networks. The daemon needs neither OVN nor the Kubernetes API.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- namespace.yaml
- daemon.yaml
