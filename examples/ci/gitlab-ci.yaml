# Copy this file to .gitlab-ci.yml. The manifests are in fleet/. Set these CI/CD variables:
#
#   MUSTER_SERVER        such as https://muster.example.com:4321
#   MUSTER_VIEWER_TOKEN  masked, with the role viewer
#   MUSTER_DEPLOY_TOKEN  masked and protected, with the role editor
#   COMMENT_TOKEN        masked; a project access token with the role Reporter and the scope api
default:
  tags: [muster] # a runner with muster, curl and a route to the server

review:
  stage: test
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
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
      changes: ["fleet/**/*"]
  resource_group: fleet # one commit at a time
  environment: fleet
  timeout: 3h
  variables:
    MUSTER_TOKEN: $MUSTER_DEPLOY_TOKEN
  script:
    - muster apply -f fleet/ --source platform-git --commit "$CI_COMMIT_SHA" --activate --wait --timeout 2h
