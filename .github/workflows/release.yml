# Builds a release for the tag vVERSION, and attaches its files to a draft on GitHub. It publishes to no registry.
# This workflow has never run on GitHub. Its scripts have run only on Linux on x86-64.
#
# Publishing needs Linux on x86-64, micromamba, `gh auth login`, `cargo login` with a verified email address, `npm login` with two-factor
# authentication, and a PyPI token, which for the first release must be valid for the whole account. After the steps in
# docs/CONTRIBUTING.md#releasing:
#
# 1. Run all checks, and push the tag if they pass:
#      tag=v$(scripts/dev/version)
#      .ci/run full && git tag "$tag" && git push origin main "$tag"
# 2. When this workflow has finished, download its files, and check out the tag, because Cargo publishes the working tree:
#      git switch --detach "$tag" && rm -rf target/dist && gh release download "$tag" --dir target/dist
# 3. A published version cannot be replaced, so continue only if these dry runs pass. They do not check that you may use a name.
#      scripts/dev/try-dist target/dist
#      cargo publish --workspace --dry-run
#      for file in ./target/dist/*.tgz; do npm publish --dry-run "$file"; done
#      scripts/tool twine check --strict target/dist/*.whl target/dist/lambda_inbox-*.tar.gz
# 4. Run `cargo publish --workspace`. crates.io accepts five new crates at once and then one every ten minutes, so the first release stops
#    with status 429. Wait, and publish each remaining crate with `cargo publish -p NAME`.
# 5. Publish the packages and the release:
#      npm publish ./target/dist/lambda-inbox-"${tag#v}".tgz && npm publish ./target/dist/inboxctl-"${tag#v}".tgz &&
#        scripts/tool twine upload target/dist/*.whl target/dist/lambda_inbox-*.tar.gz &&
#        gh release edit "$tag" --draft=false
# 6. Back on main, add a dump to crates/lambda-inbox/tests/formats if the schema version is new. After you set the next version, point
#    scripts/dev/torture and tests/install/test_upgrade.py at the release's commit.
#
# To rehearse without a tag, run `make dist` and then step 3. Do not publish those files, because their inboxctl only runs on machines like
# yours. To preview the crates' pages on docs.rs, run:
#      RUSTDOCFLAGS="--cfg docsrs" cargo +nightly doc --no-deps --all-features -p lambda-inbox --open
#
# Before the first release:
#
# - Check that the names are free in each registry. The repository must be public, because generated projects get lambda-inbox from git.
#   GitHub disables the weekly job if a public repository has no activity for 60 days.
# - Replace the text that assumes an unpublished project, which this command finds:
#      git grep -n -e 'published to a registry' -e 'INBOX_REPO' -e 'only been built' -- '*.md' ':!CHANGELOG.md'
# - Add the registries' commands to docs/guide/installing.md. Remove the warning against installing by name there and in
#   docs/guide/localstack.md, and the rule against it in tests/scripts/test_printed_commands.py. The test kit must be installed in the same
#   way as the library, or Cargo builds two copies of our crates.
# - After an install from a registry, `init` needs `--from URL#vVERSION`, so add that wherever the manual runs it.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  DIST: target/dist
  # ci.yml has the same version.
  RUSTUP_TOOLCHAIN: 1.95.0

jobs:
  # Each program is built on the kind of machine that it is for, so that it can be tried there.
  programs:
    strategy:
      matrix:
        include:
          - { runner: ubuntu-24.04, parts: functions inboxctl npm }
          - { runner: ubuntu-24.04-arm, parts: functions inboxctl npm }
          - { runner: macos-15, parts: inboxctl npm }
          - { runner: macos-15-intel, parts: inboxctl npm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: scripts/dev/version "$GITHUB_REF_NAME"
      - run: scripts/dev/dist --output "$DIST" ${{ matrix.parts }}
      - run: scripts/dev/try-dist "$DIST"
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.runner }}
          path: |
            ${{ env.DIST }}/*.whl
            ${{ env.DIST }}/*.zip
          if-no-files-found: error

  release:
    needs: programs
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
          path: ${{ env.DIST }}
          merge-multiple: true
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      # The package for npm now gets the programs for all four machines.
      - run: scripts/dev/dist --output "$DIST" packages crates npm
      - run: scripts/dev/try-dist "$DIST"
      - run: gh release create --draft --verify-tag --generate-notes "$GITHUB_REF_NAME" "$DIST"/*
        env:
          GH_TOKEN: ${{ github.token }}
