# Changes nothing, because every overlay keeps Multus' network-status current. Kustomizations that name this component still build.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: []
