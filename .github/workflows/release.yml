# Makes a release from a tag such as v1.2.3. It is a draft until `make qualify` has passed on its files.
# Only the job that builds gets the signing key. The jobs that may write to the repository build and test nothing.
name: Release

on:
  push:
    tags: ['v[0-9]*']

permissions:
  contents: read

concurrency: release-${{ github.ref_name }}

env:
  TAG: ${{ github.ref_name }}

jobs:
  test:
    uses: ./.github/workflows/test.yml

  build:
    runs-on: ubuntu-24.04
    environment: release
    timeout-minutes: 180
    outputs:
      files: ${{ steps.upload.outputs.artifact-id }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: make github-release
        env:
          MINISIGN_KEY: ${{ secrets.MINISIGN_KEY }}
          MINISIGN_PUB: ${{ vars.MINISIGN_PUB }}
      - uses: actions/upload-artifact@v6
        id: upload
        with:
          name: release
          path: .build-release/publish/
          include-hidden-files: true
          if-no-files-found: error
          compression-level: 0
          overwrite: true

  draft:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: .build-release/publish/
      - run: make github-draft
        env:
          GH_TOKEN: ${{ github.token }}

  qualify:
    needs: [build, draft]
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v6
        with:
          # Earlier releases are built from their commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: .build-release/publish/
      # If this job is run again, it goes on from its record for the same files. A pattern may match nothing.
      - uses: actions/download-artifact@v7
        with:
          pattern: record-${{ needs.build.outputs.files }}
          merge-multiple: true
          path: .build-results/
      - run: make github-qualify
        # GitHub ends a job after six hours, and the record must be saved before that.
        timeout-minutes: 345
      - uses: actions/upload-artifact@v6
        if: ${{ !cancelled() }}
        with:
          name: record-${{ needs.build.outputs.files }}
          path: .build-results/
          include-hidden-files: true
          overwrite: true
      - uses: actions/upload-artifact@v6
        if: ${{ !cancelled() }}
        with:
          name: qualification
          path: .build-release/publish/qualification.md
          include-hidden-files: true
          overwrite: true

  publish:
    needs: qualify
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: qualification
          path: .build-release/publish/
      - run: make github-publish
        env:
          GH_TOKEN: ${{ github.token }}
