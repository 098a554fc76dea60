/** Jobs that end while a real host waits for them (docs/tasks/lifecycle.md#time-to-save). */
import { expect, it } from 'vitest';
import { openShell } from './shell.ts';

/** The last job handles SIGTERM, and so shows that the signals have been sent. */
const SUBMIT = `
work() { echo "touch started-$1; until [ -e go ]; do sleep 0.2; done; echo $1 >>ledger"; }
submit() { mesozoo submit -d --cpus 0.1 --grace 2m "$@"; }
submit -- "trap '' TERM; $(work ignores)"
submit --warning USR1@2m -- "$(work unwarned)"
submit -- "trap 'echo saves >>ledger; exit 0' TERM; $(work handles)"
until [ $(ls | grep -c started-) = 3 ]; do sleep 0.2; done`;

it.each([
  ['a stop', 'mesozoo down', 'mesozoo up --detach'],
  ['a drain', 'mesozoo agent drain agent-1 --within 1s', 'mesozoo agent undrain agent-1'],
])(
  '%s repeats only the job that has handled a signal',
  { timeout: 280_000 },
  async (_, stop, resume) => {
    const { run } = await openShell();
    await run('mesozoo up --detach --coords 1 --masters 1 --no-example');
    await run(SUBMIT);
    await run(`${stop} & until grep -qs saves ledger; do sleep 0.2; done; touch go; wait $!`);
    await run(`${resume} && mesozoo wait 1 2 3`);
    expect(await run('sort ledger')).toBe('handles\nignores\nsaves\nunwarned\n');
  },
);

/** Only rank 1 of the last gang handles SIGTERM. The Slurm job ends before its warning's time is over. */
const SUBMIT_GANGS = `
work() { echo "touch started-$1-\\$MESOZOO_RANK; until [ -e go ]; do sleep 0.2; done; echo $1 >>ledger"; }
submit() { mesozoo submit -d --nodes 2 --cpus 0.1 --grace 2m "$@"; }
submit -- "trap '' TERM; $(work ignores)"
mesozoo slurm sbatch -N 2 --signal B:USR1@120 --wrap "$(work slurm)"
submit -- "trap '' TERM; [ \\$MESOZOO_RANK = 0 ] || trap 'echo saves >>ledger; exit 0' TERM; $(work handles)"
until [ $(ls | grep -c started-) = 5 ]; do sleep 0.2; done`;

const UP_TWO =
  'export MESOZOO_CPUS=2; mesozoo up --detach --coords 1 --masters 1 --agents 2 --no-example';

it.each([
  ['a stop', 'mesozoo down', UP_TWO],
  ['a drain', 'mesozoo agent drain agent-2 --within 1s', 'mesozoo agent undrain agent-2'],
])(
  '%s repeats only the gang of which a rank has handled a signal',
  { timeout: 280_000 },
  async (_, stop, resume) => {
    const { run } = await openShell();
    await run(UP_TWO);
    await run(SUBMIT_GANGS);
    await run(`${stop} & until grep -qs saves ledger; do sleep 0.2; done; touch go; wait $!`);
    await run(`${resume} && mesozoo wait 1 2 3`);
    const ledger = await run('sort ledger | xargs');
    expect(ledger).toBe('handles handles handles ignores ignores saves slurm\n');
  },
);
