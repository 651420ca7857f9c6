# A campaign in eight jobs, and one summary. `include` it, or copy it to .gitlab-ci.yml; the image has
# to have `ordeal` and a shell, and the runner to be privileged.
ordeal:
  stage: test
  image:
    name: $ORDEAL_IMAGE
    entrypoint: [""]
  parallel: 8
  script:
    - ordeal campaign nightly.toml --budget 1h --results "part-$CI_NODE_INDEX"
  artifacts:
    when: always
    paths:
      - part-*/campaigns/nightly

ordeal-summary:
  stage: deploy
  image:
    name: $ORDEAL_IMAGE
    entrypoint: [""]
  when: always
  needs:
    - job: ordeal
      artifacts: true
  script:
    - ordeal merge part-*/campaigns/nightly --into merged
  artifacts:
    when: always
    paths:
      - merged
      - part-*/campaigns/nightly
    reports:
      junit: merged/junit.xml
