# Makes an unsigned draft of a release. The owner signs and publishes it; see "Publishing a release" in CONTRIBUTING.md.
name: Release

on:
  push:
    tags: ['v[0-9]*']

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # Debian 12. buildah mounts file systems, which requires --privileged, and cannot put an overlay on the container's own.
      image: swift:6.3.1-bookworm
      options: --privileged
      volumes: [/var/lib/containers]
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: |
          git config --global --add safe.directory '*'
          apt-get -q update && apt-get -q -y install python3
          Tests/run.sh gate --check
          examples/packages/make-release.sh release "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: release

  # The build runs the code of dependencies, so only this job may write.
  draft:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Matriarch ${GITHUB_REF_NAME#v}" --notes-file ./*.notes.md ./*
