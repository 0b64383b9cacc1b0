name: Nightly

on:
  schedule:
    - cron: "23 1 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: The seed of an earlier run, to repeat it

permissions:
  contents: read

concurrency: nightly

jobs:
  seed:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      seed: ${{ steps.draw.outputs.seed }}
    steps:
      - id: draw
        env:
          SEED: ${{ inputs.seed }}
        run: echo "seed=${SEED:-$(shuf -i 1-999999999 -n 1)}" | tee -a "$GITHUB_OUTPUT" "$GITHUB_STEP_SUMMARY"

  long:
    needs: seed
    runs-on: ubuntu-24.04
    # A hosted job may take six hours, and the slowest test may take two.
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]
    env:
      ARCHIPELAGO_TEST_SEED: ${{ needs.seed.outputs.seed }}
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades check out earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - name: npm run test:long
        uses: ./.github/actions/ci
        with:
          arguments: --long --shard=${{ matrix.shard }}/${{ strategy.job-total }}

  simulators:
    needs: seed
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - run: npm ci
      - env:
          SEED: ${{ needs.seed.outputs.seed }}
        run: npm run sim -- --seed "$SEED" --minutes 60 --threads "$(nproc)"
