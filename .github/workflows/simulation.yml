name: Simulation
on:
  schedule: [{ cron: '43 3 * * *' }]
  workflow_dispatch:
permissions: { contents: read }

jobs:
  # Starts at a random seed. The log has the command that repeats each failure.
  campaign:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with: { node-version: 26 }
      - run: npm run simulate -- --cpu-minutes 180 --quiet

  # Fails if new seeds no longer find a mutant that is not in simulation/mutants/survivors.txt.
  mutants:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with: { node-version: 26 }
      - run: npm run mutants
