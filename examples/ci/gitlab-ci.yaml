# Copy this file to .gitlab-ci.yml. The manifests are in fleet/. Set these CI/CD variables:
#
#   MUSTER_SERVER        such as https://muster.example.com:4321
#   MUSTER_VIEWER_TOKEN  masked, with the role viewer
#   MUSTER_DEPLOY_TOKEN  masked and protected, with the role editor
#   COMMENT_TOKEN        masked; a project access token with the role Reporter and the scope api
#
# The runners need muster, curl and a route to the server. Merge requests run their own code, so keep the two kinds apart.
review:
  stage: test
  tags: [muster-review]
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
      changes: ["fleet/**/*"]
  variables:
    MUSTER_TOKEN: $MUSTER_VIEWER_TOKEN
  script:
    - muster lint -f fleet/
    - muster diff -f fleet/ --source platform-git -o markdown > comment.md
  # A failed diff is posted too: it says what would be refused.
  after_script:
    - |
      if [ -s comment.md ]; then
        curl --fail --silent --show-error --output /dev/null --header "PRIVATE-TOKEN: $COMMENT_TOKEN" \
          --data-urlencode body@comment.md \
          "$CI_API_V4_URL/projects/$CI_MERGE_REQUEST_PROJECT_ID/merge_requests/$CI_MERGE_REQUEST_IID/notes"
      fi

deploy:
  stage: deploy
  tags: [muster-deploy]
  rules: &merged
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
      changes: ["fleet/**/*"]
  resource_group: fleet # one commit at a time
  environment: fleet
  variables:
    MUSTER_TOKEN: $MUSTER_DEPLOY_TOKEN
  script:
    - git fetch --quiet origin "$CI_DEFAULT_BRANCH"
    - git diff --quiet HEAD FETCH_HEAD -- fleet/ || { echo "A later commit has changed fleet/"; exit 1; }
    - muster apply -f fleet/ --source platform-git --commit "$CI_COMMIT_SHA" --activate

# A job of its own, so that a revert does not queue behind the wait for a bad commit.
verify:
  stage: deploy
  tags: [muster-deploy]
  needs: [deploy]
  rules: *merged
  timeout: 3h
  variables:
    MUSTER_TOKEN: $MUSTER_DEPLOY_TOKEN
  script:
    - muster apply -f fleet/ --source platform-git --commit "$CI_COMMIT_SHA" --activate --wait --timeout 2h
