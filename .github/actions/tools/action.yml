name: Install the tools
description: Adds what `scripts/setup` does not install to a Debian 12 container, and restores the build cache
inputs:
  cache:
    description: Whether to use the build cache. A release is built without it.
    default: "true"
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with: {go-version: "1.26", cache: false}
    - uses: actions/setup-node@v5
      with: {node-version: 22}
    - uses: mamba-org/setup-micromamba@v2
      with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none}
    - shell: bash
      run: |
        curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal --default-toolchain none
        echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
    - if: inputs.cache == 'true'
      uses: actions/cache@v4
      with:
        path: ~/.cache/muster
        key: muster-${{ hashFiles('Cargo.lock', 'rust-toolchain.toml', 'tests/interop/**/go.sum') }}
        restore-keys: muster-
