# What is too slow for a pull request, and the usual tests with random seeds. A failed test prints its seed.
name: nightly
on:
  schedule:
  - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
# These name the archives with what the mirrors drop: Debian 11 with its Linux 5.10, and the packages that test/ovn26.sh pins.
env:
  DEBIAN_ARCHIVE: ${{ vars.DEBIAN_ARCHIVE }}
  DEBIAN_SNAPSHOTS: ${{ vars.DEBIAN_SNAPSHOTS }}
jobs:
  random-seeds:
    uses: ./.github/workflows/test.yaml
    with:
      variables: SEED=random
      long: true
  slow:
    name: make ${{ matrix.target }} ${{ matrix.variables }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        include:
        - {target: cluster-test}
        - {target: test-kernel, variables: KERNEL=5.10}
        - {target: soak}
        - {target: cycles}
        - {target: chaos}
        - {target: chaos, variables: KUBE=1}
        - {target: chaos, variables: TOPOLOGY=layer2}
        - {target: chaos, variables: TOPOLOGY=layer3}
        - {target: chaos-site}
        - {target: test-system, variables: PKG=./test/e2e RUN=Test} # all scenarios with the race detector
        - {target: test-long, variables: PKG=./cniserver} # the scores of the findings hold only for the fixed seeds
        - {target: e2e, variables: OVN=25.03}
        - {target: e2e, variables: OVN=newest}
        - {target: e2e, variables: FORM=interconnect}
        - {target: e2e, variables: FORM=interconnect OVN=newest}
        - {target: fuzz, variables: FUZZTIME=20m}
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {fetch-depth: 0, persist-credentials: false}
    - uses: ./.github/actions/make
      with:
        target: ${{ matrix.target }}
        variables: ${{ matrix.variables }}
        name: slow-${{ strategy.job-index }}
