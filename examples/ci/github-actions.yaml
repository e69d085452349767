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
    # Needs muster, gh and a route to the server. Pull requests run their own code, so never use the deploy job's runners.
    runs-on: [self-hosted, muster-review]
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
          file=$RUNNER_TEMP/comment.md
          [ -s "$file" ] || exit 0
          printf '\n<!-- muster diff -->\n' >> "$file"
          ours='.[] | select(.user.login == "github-actions[bot]" and (.body | contains("<!-- muster diff -->"))) | .id'
          id=$(gh api --paginate "repos/{owner}/{repo}/issues/$NUMBER/comments" --jq "$ours" | tail -n 1)
          if [ -n "$id" ]; then
            gh api --silent --method PATCH "repos/{owner}/{repo}/issues/comments/$id" --field "body=@$file"
          else
            gh pr comment "$NUMBER" --body-file "$file"
          fi
        env:
          GH_TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.pull_request.number }}
  deploy:
    if: github.event_name == 'push'
    runs-on: [self-hosted, muster-deploy]
    environment: fleet
    concurrency: fleet # one commit at a time
    steps:
      - uses: actions/checkout@v4
      - run: |
          git fetch --quiet origin main
          git diff --quiet HEAD FETCH_HEAD -- fleet/ || { echo "A later commit has changed fleet/"; exit 1; }
      - run: muster apply -f fleet/ --source platform-git --commit "$GITHUB_SHA" --activate
        env:
          MUSTER_TOKEN: ${{ secrets.MUSTER_DEPLOY_TOKEN }}
  # A job of its own, so that a revert does not queue behind the wait for a bad commit.
  verify:
    needs: deploy
    runs-on: [self-hosted, muster-deploy]
    environment: fleet
    steps:
      - uses: actions/checkout@v4
      - run: muster apply -f fleet/ --source platform-git --commit "$GITHUB_SHA" --activate --wait --timeout 2h
        env:
          MUSTER_TOKEN: ${{ secrets.MUSTER_DEPLOY_TOKEN }}
