# The objects that all installations on OVN share. Don't apply this folder directly: use a folder of deploy/overlays.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- namespace.yaml
- serviceaccounts.yaml
- rbac.yaml
- view.yaml
- admission.yaml
- admission-controller.yaml
- admission-kubevirt.yaml
- admission-namespace.yaml
- flowschema.yaml
- node.yaml
- controller.yaml
