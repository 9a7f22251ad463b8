# A tag vX.Y.Z publishes what "make release" makes: the image, the Helm chart, the manifest,
# the programs, the kubectl plugin for Linux, macOS and Windows, and their checksums.
# Nothing is published unless all tests pass.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/test.yaml
    with:
      long: true
  release:
    needs: test
    permissions:
      contents: write
      packages: write
    runs-on: ubuntu-24.04
    steps:
    - uses: actions/checkout@v4
    - uses: actions/setup-go@v5
      with: {go-version-file: .go-version}
    - name: Make everything
      run: make release VERSION="$GITHUB_REF_NAME"
    - name: Publish the image and the chart
      env: {TOKEN: "${{ github.token }}"}
      run: |
        crane() { go run github.com/google/go-containerregistry/cmd/crane@v0.22.1 "$@"; }
        PATH=$(test/tools/build.sh helm | tail -n 1):$PATH
        crane auth login ghcr.io --username "$GITHUB_ACTOR" --password "$TOKEN"
        crane push bin/image/oci "ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam:$GITHUB_REF_NAME"
        helm push bin/release/ovn-dhcp-ipam-*.tgz oci://ghcr.io/ovn-dhcp-ipam/charts
    - name: Tag the nested Go modules
      run: deploy/tag-modules.sh "$GITHUB_REF_NAME" origin
    - name: Release
      env: {GH_TOKEN: "${{ github.token }}"}
      run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes bin/release/*
