# This workflow passes actionlint, but has never run, because no tag exists yet. After its first run:
#
# 1. Make the image public, in its package settings on GitHub, because an organization's new package can be private.
#    Check that you can pull the image without logging in.
# 2. Put the image's name and tag in deploy/helm/stint/values.yaml, and after -t in the comment in
#    deploy/docker/Dockerfile. A test checks that the two agree. Then run make manifests.
# 3. Add a step to "Publish a version" in docs/internals/releasing.md, so that later releases update the tag in both files.
# 4. Update that page, docs/daemon/README.md and the changelog, which say that there are no tags, archives or image.
# 5. Check that go get github.com/stint-go/stint@latest works on a machine without a clone. Replace the replace commands
#    with go get in docs/installing.md, the README, docs/guide.md and docs/costs.md, and install the command with
#    go install and @latest. Tell users how to drop their replace lines, and adapt .ci/install, which runs those commands.
# 6. Remove the advice to vendor from docs/guide.md, docs/reference/platforms.md and deploy/embedded/Dockerfile.
# 7. Enable private vulnerability reporting, and name it under "Reporting a vulnerability" in SECURITY.md.
# 8. Delete TestNoLinksToTheModulePath. Link the API to pkg.go.dev, and give the Helm chart a home and the systemd unit a
#    Documentation address. The $id in rules/schema.json is a name that nothing fetches, so it stays.
# 9. Delete this comment.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"] # matches the whole name, so not an adapter's tag

permissions: {}

jobs:
  test:
    permissions:
      contents: read
    uses: ./.github/workflows/nightly.yaml # make test-all

  # The archives and the image are built with the version of Go that this job has checked.
  vulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions:
      contents: read
    outputs:
      go-version: ${{ steps.go.outputs.go-version }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: go
        uses: actions/setup-go@v7
        with:
          go-version: "1.27" # go.mod would select the oldest patch release
          check-latest: true
          cache: false
      - run: make vulncheck

  archives:
    needs: [test, vulncheck]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions:
      contents: write # to create the release
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: ${{ needs.vulncheck.outputs.go-version }}
          cache: false # published binaries use nothing that another run has built
      - run: make dist
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --title "Stint ${GITHUB_REF_NAME#v}" \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)."

  image:
    needs: [test, vulncheck]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write # to push the image
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Build the image, check that it starts, and push it
        env:
          GO_VERSION: ${{ needs.vulncheck.outputs.go-version }}
          TOKEN: ${{ github.token }}
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          build() {
            docker buildx build -f deploy/docker/Dockerfile -t "$image" \
              --build-arg "GO_VERSION=$GO_VERSION" --build-arg "VERSION=$GITHUB_REF_NAME" \
              --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
              --label "org.opencontainers.image.version=${GITHUB_REF_NAME#v}" \
              --label "org.opencontainers.image.revision=$GITHUB_SHA" "$@" .
          }
          docker buildx create --use # the default builder may be limited to one platform per image
          build --load
          docker run --rm "$image" version | grep -F "stint $GITHUB_REF_NAME "
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          build --platform linux/amd64,linux/arm64 --push
