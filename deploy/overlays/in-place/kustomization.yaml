# On OVN without OVN-Kubernetes. It has no CRDs, since applying or deleting them would replace or
# delete those of OVN-Kubernetes. The controller creates the ones that are missing.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../base
