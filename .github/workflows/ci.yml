name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests make network namespaces.
    container: {image: "buildpack-deps:bookworm", options: --privileged --init}
    steps:
      - uses: actions/checkout@v5
        # The compatibility checks read the released commits.
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: ./.github/actions/tools
      - run: .ci/run
