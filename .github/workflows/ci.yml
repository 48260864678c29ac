# Every change passes the gate. nightly.yml and release.yml ask for the full run.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      arguments:
        description: The arguments of .ci/run
        type: string

permissions:
  contents: read

concurrency:
  # The name of the calling workflow keeps a push from cancelling the nightly run.
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # Covers the packages that users install, including those that are inlined into the bundles.
  audit:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: npm audit --omit=dev

  # The other tests need Linux. Update docs/reference/platforms.md once these jobs have passed.
  portable:
    strategy:
      fail-fast: false
      matrix:
        os: [windows-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    env:
      HYPERCACHE_NODE: dist
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      # Builds dist. PowerShell would swallow the "--"; npm still runs the script with cmd.exe.
      - run: npm start -- --version
        shell: bash
      - run: node --import tsx --test test/long/runtimes/node.test.ts
      - run: node --import tsx --test test/system/process/exec.test.ts

  ci:
    strategy:
      fail-fast: false
      matrix:
        # Without tuning, a node uses only public Node.js APIs: docs/internals/runtime-tuning.md.
        tuning: ['yes', 'no']
    env:
      HYPERCACHE_TUNING: ${{ matrix.tuning }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # Network namespaces need the privileges.
    container:
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The test of the upgrade compiles the last release, and the rotation counts the commits.
          fetch-depth: 0
      # Another user than root owns the clone, and a tidy test runs git.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # .ci/run installs Redis 7.4 and the other reference servers from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run ${{ inputs.arguments }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-tuning-${{ matrix.tuning }}
          path: dist/tests/*/*.log
