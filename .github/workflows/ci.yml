name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        steps: # each line is a job, and together they are all of .ci/run
          - programs demo test full stray parallel
          - format lines workflows tidy tools generated vet durablevet staticcheck binary inject alerts systemd
          - python typescript ruby eslint conformance postgres
          - proxies smoke application webservice
          - race
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          job: ci ${{ matrix.steps }}
      - uses: actions/cache@v5
        if: contains(matrix.steps, 'smoke')
        with:
          path: ~/.cache/fanfold # the binaries of earlier releases
          key: releases-${{ runner.arch }}-${{ hashFiles('jepsen-lite/internal/nemesis/upgrade.go') }}
      - run: .ci/run ${{ matrix.steps }}
