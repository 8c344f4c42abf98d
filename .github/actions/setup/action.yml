name: Set up
description: Installs what the scripts in .ci need. They fetch their other tools themselves.
inputs:
  job:
    description: Names the Go cache. Jobs that compile with different flags need their own.
    default: other
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27.x"
        cache: false # its one key would keep only what the quickest job has compiled
    - uses: actions/cache@v5
      with:
        path: |
          ~/.cache/go-build
          ~/go/pkg/mod
        key: go-${{ runner.arch }}-${{ inputs.job }}-${{ hashFiles('go.sum', '.ci/tools/go.sum') }}
    - uses: actions/setup-node@v5
      with:
        node-version: "26" # the oldest that the TypeScript SDK supports
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - run: sudo apt-get update -qq
      shell: bash
