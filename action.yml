name: ordeal
description: Installs ordeal, runs a fault-injection test or campaign, and publishes its summary and reports.

inputs:
  target:
    description: The target of one default run, instead of a campaign.
  campaign:
    description: The campaign file. Without one or a target, the action only puts ordeal on PATH.
  flags:
    description: More flags for the run or the campaign, separated by spaces, except --results.
  sudo:
    description: Whether to run as root, which adds power loss, file damage, packet loss and images.
    default: "true"
  artifact:
    description: The name of the artifact with the reports. Each job needs its own.
    default: ordeal
  repository:
    description: The repository that has the release, as OWNER/REPOSITORY. Defaults to the action's.
  version:
    description: The release's tag. Defaults to the action's ref. Only that ref is compiled if it has no release.

outputs:
  exit-code:
    description: The exit code of the run or the campaign.
    value: ${{ steps.campaign.outputs.exit-code }}
  directory:
    description: The directory of the run or the campaign.
    value: ${{ steps.campaign.outputs.directory }}

runs:
  using: composite
  steps:
    - name: install ordeal
      shell: bash
      env:
        REPOSITORY: ${{ inputs.repository || github.action_repository }}
        TAG: ${{ inputs.version || github.action_ref }}
        OWN_REPOSITORY: ${{ github.action_repository }}
        OWN_REF: ${{ github.action_ref }}
      run: |
        [[ ${REPOSITORY,,} == "${OWN_REPOSITORY,,}" ]] || OWN_REF=
        "$GITHUB_ACTION_PATH/packaging/action/install" \
          "$GITHUB_SERVER_URL/$REPOSITORY/releases/download" "$TAG" "$RUNNER_TEMP/ordeal" "$OWN_REF"
        echo "$RUNNER_TEMP/ordeal/bin" >> "$GITHUB_PATH"
    - name: run the tests
      id: campaign
      if: inputs.campaign != '' || inputs.target != ''
      shell: bash
      env:
        INPUT_ARTIFACT: ${{ inputs.artifact }}
        INPUT_CAMPAIGN: ${{ inputs.campaign }}
        INPUT_FLAGS: ${{ inputs.flags }}
        INPUT_SUDO: ${{ inputs.sudo }}
        INPUT_TARGET: ${{ inputs.target }}
      run: |
        "$GITHUB_ACTION_PATH/packaging/action/campaign"
    - name: upload the reports
      if: always() && steps.campaign.outputs.archive != ''
      uses: actions/upload-artifact@v4
      with:
        name: ${{ inputs.artifact }}
        path: ${{ steps.campaign.outputs.archive }}
        overwrite: true
