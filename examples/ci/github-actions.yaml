# Copy this file to .github/workflows/fleet.yaml. The manifests are in fleet/.
#
#   MUSTER_SERVER        repository variable, such as https://muster.example.com:4321
#   MUSTER_VIEWER_TOKEN  repository secret, with the role viewer
#   MUSTER_DEPLOY_TOKEN  secret of the environment `fleet`, which only main may use, with the role editor
name: fleet
on:
  pull_request:
    paths: ["fleet/**"]
  push:
    branches: [main]
    paths: ["fleet/**"]
permissions:
  contents: read
env:
  MUSTER_SERVER: ${{ vars.MUSTER_SERVER }}
jobs:
  review:
    if: github.event_name == 'pull_request'
    runs-on: self-hosted # needs muster, a current gh, and a route to the server
    permissions:
      contents: read
      pull-requests: write
    steps:
      - uses: actions/checkout@v4
      - run: muster lint -f fleet/ -o github
      - run: muster diff -f fleet/ --source platform-git -o markdown > "$RUNNER_TEMP/comment.md"
        env:
          MUSTER_TOKEN: ${{ secrets.MUSTER_VIEWER_TOKEN }}
      # A failed diff is posted too: it says what would be refused.
      - if: ${{ !cancelled() }}
        run: |
          if [ -s "$RUNNER_TEMP/comment.md" ]; then
            gh pr comment "$NUMBER" --body-file "$RUNNER_TEMP/comment.md" --edit-last --create-if-none
          fi
        env:
          GH_TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.pull_request.number }}
  deploy:
    if: github.event_name == 'push'
    runs-on: self-hosted
    environment: fleet
    concurrency: fleet # one commit at a time
    steps:
      - uses: actions/checkout@v4
      - run: muster apply -f fleet/ --source platform-git --commit "$GITHUB_SHA" --activate --wait --timeout 2h
        env:
          MUSTER_TOKEN: ${{ secrets.MUSTER_DEPLOY_TOKEN }}
