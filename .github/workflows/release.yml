name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  check:
    uses: ./.github/workflows/ci.yml

  release:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # Go takes the version from the tag
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: actions/setup-dotnet@v5
        with:
          dotnet-version: "10.0.x"
      - name: Build
        run: docs/deploy/release.sh dist
      - name: Install each package and run the demo
        run: .ci/install dist
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          notes="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/docs/release-notes.md"
          gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag \
            --title "Fanfold ${GITHUB_REF_NAME#v}" \
            --notes "The [release notes]($notes) say what is new, what was corrected and how to upgrade."
