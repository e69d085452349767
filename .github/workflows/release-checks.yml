name: Release checks

# Weekly, so that a release does not find its first failure on the day.
on:
  schedule:
    - cron: "17 1 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  release:
    uses: ./.github/workflows/steps.yml
    with: {script: release}
