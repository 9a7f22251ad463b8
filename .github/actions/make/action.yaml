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
  # A container can't set these. All labs share the limits, whose defaults fit only a few dozen namespaces. The last
  # setting keeps new namespaces from copying the forwarding and rp_filter that Docker and Ubuntu turn on.
  - shell: bash
    run: |
      sudo sysctl -w fs.inotify.max_user_instances=1024 net.core.netdev_max_backlog=16384 net.core.{r,w}mem_max=4194304 \
        net.ipv{4,6}.neigh.default.gc_thresh{2=131072,3=262144} net.core.devconf_inherit_init_net=2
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
        --env GOMODCACHE=/root/.cache/go-mod --env TARGET --env VARIABLES --env DEBIAN_ARCHIVE --env DEBIAN_SNAPSHOTS \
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
