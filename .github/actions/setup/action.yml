name: Set up
description: Installs what the scripts in .ci need. They fetch their other tools themselves.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version: "1.26.x"
        cache-dependency-path: |
          go.sum
          .ci/tools/go.sum
    - uses: actions/setup-node@v5
      with:
        node-version: "20" # the oldest that the TypeScript SDK supports
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - run: sudo apt-get update -qq
      shell: bash
