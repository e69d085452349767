name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write
  packages: write
  # For the signature of the checksums.
  id-token: write

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    # Buildah and the tests of the packages make namespaces.
    container: {image: "buildpack-deps:bookworm", options: --privileged --init}
    defaults:
      run: {shell: bash}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: ./.github/actions/tools
        with: {cache: "false"}
      - run: echo "REGISTRY=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_ENV"
      - run: make test-dist
      - run: scripts/release/publish "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
