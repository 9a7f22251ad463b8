version: 2
updates:
# test/embed depends on the product's module, so a group's pull request updates all of these modules together.
- package-ecosystem: gomod
  directories: [/, /deploy/image, /nbdb/hostclient/ovnkube, /test/embed]
  schedule: {interval: weekly}
  # CONTRIBUTING.md says why these libraries follow the minor version of OVN-Kubernetes.
  ignore:
  - {dependency-name: k8s.io/*, update-types: [version-update:semver-minor]}
  groups:
    kubernetes:
      patterns: [k8s.io/*, sigs.k8s.io/*]
    go:
      patterns: ["*"]
      exclude-patterns: [k8s.io/*, sigs.k8s.io/*]
# The programs that the tests run. Each update makes CI build them again.
- package-ecosystem: gomod
  directories: [/test/tools/*]
  schedule: {interval: monthly}
  groups:
    test-tools:
      patterns: ["*"]
- package-ecosystem: github-actions
  directories: [/, /.github/actions/*]
  schedule: {interval: monthly}
  groups:
    actions:
      patterns: ["*"]
