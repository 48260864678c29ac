# The full run, every night and on request. It finds what the gate's rotation has not reached yet.
name: nightly

on:
  schedule:
    - cron: '41 1 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml
    with:
      arguments: --full
