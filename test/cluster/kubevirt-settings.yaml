# A merge patch for the KubeVirt resource. kubevirt.sh applies it before KubeVirt first starts.
spec:
  imagePullPolicy: IfNotPresent
  infra: {replicas: 1}
  # KubeVirt plugs and unplugs a NIC by a migration.
  workloadUpdateStrategy: {workloadUpdateMethods: [LiveMigrate]}
  configuration:
    vmRolloutStrategy: LiveUpdate
    imagePullPolicy: IfNotPresent
    developerConfiguration:
      useEmulation: true
      featureGates: [DecentralizedLiveMigration]
      # Kubernetes 1.34 has no image volumes by default, and templates need two more images.
      disabledFeatureGates: [ImageVolume, Template]
    # The tests slow the copy down on purpose.
    migrations: {completionTimeoutPerGiB: 3600, progressTimeout: 900}
  customizeComponents:
    # On a busy machine the controller would lose its leadership, and exit.
    patches:
    - resourceType: Deployment
      resourceName: virt-controller
      type: json
      patch: |-
        [{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--leader-elect-lease-duration=90s"},
         {"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--leader-elect-renew-deadline=80s"}]
