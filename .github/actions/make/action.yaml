name: make
description: Runs a make target as root, with the caches of earlier runs, and uploads the logs of failed tests.
inputs:
  target:
    description: The target.
    required: true
  variables:
    description: Variables for make, such as SEED=random, separated by spaces.
    default: ""
  name:
    description: A name that is unique in the workflow run, for the uploaded logs.
    required: true
runs:
  using: composite
  steps:
  - uses: actions/setup-go@v5
    with: {go-version-file: .go-version, cache: false}
  - uses: actions/cache@v4
    with:
      path: ${{ runner.temp }}/cache
      key: make-${{ inputs.target }}-${{ hashFiles('**/go.sum', 'test/*.sh', 'test/tools/**') }}
      restore-keys: make-${{ inputs.target }}-
  # The hosted runners are Ubuntu, but the tests fetch Debian's packages. So make runs in a Debian container. It is
  # privileged because the labs create namespaces and mounts, and the cluster's nodes create cgroups.
  - shell: bash
    env:
      TARGET: ${{ inputs.target }}
      VARIABLES: ${{ inputs.variables }}
    run: |
      mkdir -p "$RUNNER_TEMP/cache"
      trap 'sudo chown -R "$(id -u)" "$RUNNER_TEMP/cache" .' EXIT
      docker run --rm --init --privileged --cgroupns=host \
        --volume "$PWD:/src" --workdir /src --volume "$RUNNER_TEMP/cache:/root/.cache" --volume /tmp \
        --volume "$(go env GOROOT):/usr/local/go:ro" --volume /lib/modules:/lib/modules:ro \
        --env GOMODCACHE=/root/.cache/go-mod --env TARGET --env VARIABLES \
        debian:12 bash -ec '
          apt-get -qq update
          apt-get -qq install --no-install-recommends ca-certificates git make >/dev/null
          git config --global safe.directory "*"
          PATH=/usr/local/go/bin:$PATH make $TARGET $VARIABLES'
  - if: failure()
    uses: actions/upload-artifact@v4
    with:
      name: logs-${{ inputs.name }}
      path: |
        bin/test-logs
        bin/fuzz/**/corpus
        **/testdata/fuzz
      if-no-files-found: ignore
