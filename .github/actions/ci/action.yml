name: Run CI on Debian
description: Runs .ci/run as root in a privileged Debian container, because the hosted runners have Ubuntu.

inputs:
  arguments:
    description: The arguments of .ci/run, separated by spaces
    default: ""

runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
        init-shell: none
    # A job's `container` would get the runner's Docker daemon, which cannot see the files of the tests.
    # The volumes keep stores and nested containers off overlayfs. The copy makes root the owner of the repository.
    - shell: bash
      env:
        ARGUMENTS: ${{ inputs.arguments }}
      run: |
        docker run --rm --init --privileged --env ARGUMENTS --env ARCHIPELAGO_TEST_SEED \
          --volume /dev:/dev --volume /tmp --volume /var/lib/docker --volume /var/cache/archipelago-hosts \
          --volume "$RUNNER_TEMP/bin/micromamba:/usr/local/bin/micromamba:ro" \
          --volume "$GITHUB_WORKSPACE:/source:ro" --volume /checkout --workdir /checkout \
          node:24-bookworm bash -ec 'cp -r /source/. . && .ci/run $ARGUMENTS'
