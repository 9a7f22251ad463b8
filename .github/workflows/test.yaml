# The tests of .ci/run, the fuzz targets, shellcheck and govulncheck, side by side. Each job has a machine of its own, so
# the three targets that "make test-ci" combines end sooner as three jobs.
# The release and the nightly run call this workflow too, and only they ask for the long tests.
name: test
on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
    inputs:
      variables:
        description: Variables for make, such as SEED=random.
        type: string
        default: ""
      long:
        description: Whether to run "make test-long" and "make test-kernel" too.
        type: boolean
        default: false
permissions:
  contents: read
# These name the archives with what the mirrors drop: Debian 11 with its Linux 5.10, and the packages that test/ovn26.sh pins.
env:
  DEBIAN_ARCHIVE: ${{ vars.DEBIAN_ARCHIVE }}
  DEBIAN_SNAPSHOTS: ${{ vars.DEBIAN_SNAPSHOTS }}
jobs:
  make:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        target: [test, check, test-scenarios, test-system, test-fuzz, demo, shellcheck, govulncheck]
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {fetch-depth: 0, persist-credentials: false}
    - uses: ./.github/actions/make
      with:
        target: ${{ matrix.target }}
        variables: ${{ inputs.variables }}
        name: test-${{ matrix.target }}
  # Each of these takes hours on two cores, so they don't share a job.
  long:
    name: make ${{ matrix.target }}
    if: inputs.long
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        include:
        - {target: test-long}
        - {target: test-kernel, variables: KERNEL=6.12}
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {fetch-depth: 0, persist-credentials: false}
    - uses: ./.github/actions/make
      with:
        target: ${{ matrix.target }}
        variables: ${{ matrix.variables }} ${{ inputs.variables }}
        name: long-${{ matrix.target }}
