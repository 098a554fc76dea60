name: Release tier
on:
  schedule: [{ cron: '17 2 * * 1,4' }]
  workflow_dispatch:
permissions: { contents: read }

jobs:
  part:
    strategy:
      fail-fast: false
      matrix:
        part:
          - units
          - simulation
          - components
          - web
          - slurm
          - cluster
          - clients
          - python
          - zookeeper
          - newest
          - isolation
          - limits
          - chaos
          - images
          - services
          - stored-data
          - stopped-hosts
          - killed-hosts
          - upgrades
          - operations
          - production
          - time-lapse
          - lab
          - hosts
          - hadoop
          - spark-comparison
          - spark
          - kubernetes
          - training
          - guest-boot
          - guest-tasks
          - minimal-debian
    uses: ./.github/workflows/debian.yml
    with:
      command: npm test -- release ${{ matrix.part }}

  campaign:
    strategy:
      fail-fast: false
      matrix:
        command:
          - npm run fuzz -- --minutes 30
          - npm run soak -- --minutes 60
    uses: ./.github/workflows/debian.yml
    with:
      command: ${{ matrix.command }}
