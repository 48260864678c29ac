# The long tier, once a week and on request. Each part has a machine of its own.
name: long

on:
  schedule:
    - cron: '17 2 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        part: [test/, quick, system, data, bank, scenarios, changes, busy, edges, kpi, soak, 'soak:bullmq']
    runs-on: ubuntu-latest
    container:
      image: node:24-bookworm
      options: --privileged --init
    env:
      HYPERCACHE_REQUIRE_REDIS: 1
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: apt-get update -q && apt-get install -y -q --no-install-recommends redis-server redis-tools iproute2 iptables
      - run: npm ci
      - run: npm run test:long -- --thorough ${{ matrix.part }}
