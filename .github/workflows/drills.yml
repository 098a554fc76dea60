name: Long drills
on:
  schedule: [{ cron: '17 2 * * 1,4' }]
  workflow_dispatch:
permissions: { contents: read }

jobs:
  drill:
    strategy:
      fail-fast: false
      matrix:
        command:
          - npm test -- workloads
          # The data of every real release, on three hosts. Another workload's failure must not hide this result.
          - npm test -- workloads tests/hosts/lab/releases.
          - npm test -- guest
          - npm test -- long
          - npm test -- newest
          - npm run fuzz -- --minutes 30
          - npm run soak -- --minutes 60
    uses: ./.github/workflows/debian.yml
    with:
      command: ${{ matrix.command }}
