# Runs a daemon that maintains the EndpointSlices of Services on DHCP networks: see docs/guides/services.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- rbac.yaml
- admission.yaml
- deployment.yaml
# deployment.yaml has the form in-place, which this replaces with the overlay's.
replacements:
- source: {kind: DaemonSet, name: ovn-dhcp-ipam-node, fieldPath: 'spec.template.spec.containers.0.env.[name=INSTALLATION_FORM].value'}
  targets:
  - select: {kind: Deployment, name: ovn-dhcp-ipam-services}
    fieldPaths: ['spec.template.spec.containers.0.env.[name=INSTALLATION_FORM].value']
