name: Steps

# Runs each step of one script in .ci as a job of its own, so that a failure costs no other result.
on:
  workflow_call:
    inputs:
      script: {type: string, required: true}

permissions:
  contents: read

env:
  SCRIPT: .ci/${{ inputs.script }}

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - id: list
        run: echo "steps=$("$SCRIPT" --list)" >>"$GITHUB_OUTPUT"

  step:
    name: ${{ matrix.step }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    # The Kubernetes tests need cgroup v1, which GitHub's own runners lack.
    runs-on: ${{ matrix.step == 'kubernetes' && vars.CGROUP_V1_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 360
    # The tests make network namespaces.
    container: {image: "buildpack-deps:bookworm", options: --privileged --init}
    steps:
      - uses: actions/checkout@v5
        # The upgrade tests build the released commits.
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: ./.github/actions/tools
      - run: '"$SCRIPT" "$STEP"'
        env:
          STEP: ${{ matrix.step }}
