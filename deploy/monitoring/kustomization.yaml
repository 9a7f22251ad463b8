# For clusters with the Prometheus Operator, beside any of the overlays.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- token.yaml
- discovery.yaml
- monitors.yaml
- prometheusrule.yaml
