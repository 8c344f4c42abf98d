name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency: nightly

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 360 # the limit of a hosted runner
    strategy:
      fail-fast: false
      matrix:
        steps: # each line is a job
          - suite
          - model
          - bank
          - shortages
          - soak
          - matrix
          - bugbank applications
          - cgo race dependencies arm release install
          - tables mapreduce streaming
          - python conformance dotnet bullmq sidekiq ruby rails openapi peers
          - proxies deploy dashboard agent shop ledger
          - requests queues keys functions
          - faults restored simulation operator unfixed procedures secret membership
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          job: nightly
      - run: .ci/nightly ${{ matrix.steps }}
