name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 1 * * *'
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  short:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      # Debian 12. The scripts run as root and install the libraries and servers that they need.
      image: swift:6.2-bookworm
      # The tests create namespaces and mount file systems, which requires --privileged.
      # They also kill parent processes, so process 1 must reap the orphans.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/cache@v4
        with:
          # The Swift packages, Patroni, the linters and PostgreSQL 17.
          path: |
            Package.resolved
            .build/repositories
            .build/checkouts
            .build/workspace-state.json
            .build/patroni
            .build/lint
            .build/postgresql
          key: dependencies-${{ hashFiles('Package.swift', 'Tests/setup.sh', 'Tests/Tools/Lint/requirements.txt') }}
      - run: .ci/run

  list:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: list
        run: |
          names=$(Tests/run.sh gate --names)
          echo "names=$names" >>"$GITHUB_OUTPUT"

  # One job for each step of `Tests/run.sh gate`, because a job may take six hours at most. Without the cache, it also
  # tests the newest releases of the dependencies. The simulator takes new seeds each night, which the step's log names.
  long:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.names) }}
    container:
      image: swift:6.2-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The test of the upgrade builds the previous release.
          fetch-depth: 0
      - run: apt-get -q update && apt-get -q -y install python3 bzip2
      - uses: mamba-org/setup-micromamba@v2
      - name: Run the step
        shell: bash
        env:
          STEP: ${{ matrix.step }}
        run: |
          git config --global --add safe.directory "$PWD"
          Tests/run.sh gate --again "$STEP"
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: gate-${{ matrix.step }}
          include-hidden-files: true
          path: |
            Tests/Tools/Gate/results.jsonl
            .build/gate/logs
