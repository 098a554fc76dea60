/** Test cases for an agent with `limits.devices`. /dev/zero and /dev/full stand in for two GPUs. */
import assert from 'node:assert/strict';
import { readdirSync, readlinkSync } from 'node:fs';
import { readStat } from '#runtime/agent/linux/proc.ts';
import type { Cases } from './cases.ts';
import { AWAIT_GO } from './process-fixture.ts';

const GPUS = ['/dev/zero', '/dev/full'];
/** Prints the devices that can be opened. */
const LOOK = 'for name in zero full urandom; do head -c0 /dev/$name && echo $name; done';

const withGpus = (...given: string[]) => ({
  cgroupLimits: { cpus: 1, memMiBMax: 32 },
  devices: { given, closed: GPUS.filter((path) => !given.includes(path)) },
});

export const deviceCases: Cases = {
  async 'each command of a series opens only its own GPUs'(fixture) {
    for (const [given, expected] of [
      [['/dev/zero'], 'zero\nurandom\n'],
      [['/dev/zero'], 'zero\nurandom\n'],
      [['/dev/full'], 'full\nurandom\n'],
      [[], 'urandom\n'],
      [[], 'urandom\n'],
      [GPUS, 'zero\nfull\nurandom\n'],
    ] as const)
      assert.equal((await fixture.run(LOOK, withGpus(...given))).output, expected);
  },

  async 'a missing device is ignored, and one that is also given stays open'(fixture) {
    const devices = { closed: [...GPUS, '/dev/gone'], given: ['/dev/full'] };
    assert.equal((await fixture.run(LOOK, { devices })).output, 'full\nurandom\n');
  },

  async 'a device is denied by its type and both numbers, for writing too'(fixture) {
    const create = `for device in 'c 1 5' 'b 1 5' 'c 2 5' 'c 1 261'; do
      mknod node $device && echo $device && rm node
    done; (echo >/dev/zero) || echo denied`;
    const { output } = await fixture.run(create, withGpus());
    assert.equal(output, 'b 1 5\nc 2 5\nc 1 261\ndenied\n');
  },

  async 'a command and its exec commands stay restricted when the agent restarts'(fixture) {
    const spec = { ...withGpus('/dev/full'), user: 'nobody' };
    const task = await fixture.start(`${AWAIT_GO}; ${LOOK}`, spec);
    assert.equal(await fixture.exec(task.sandbox, LOOK), 'full\nurandom\n');
    fixture.restart();
    const end = task.end();
    assert.equal(await fixture.exec(task.sandbox, LOOK), 'full\nurandom\n');
    task.go();
    await end;
    assert.equal(task.output(), 'full\nurandom\n');
  },

  async 'a wrapper keeps no descriptor of the BPF program'(fixture) {
    const { pid } = (await fixture.start('exec sleep 600', withGpus())).identity;
    const wrapper = `/proc/${readStat(pid)!.parent}/fd`;
    const files = readdirSync(wrapper).map((name) => readlinkSync(`${wrapper}/${name}`));
    assert.doesNotMatch(files.join(), /bpf/);
  },

  async 'a command does not start if the kernel refuses its restriction'(fixture) {
    const { cgroups } = fixture;
    const buildRequest = cgroups.buildRequest.bind(cgroups);
    // The restriction is the last value of the settings.
    cgroups.buildRequest = (...args) => {
      const request = buildRequest(...args);
      return { ...request, settings: request.settings.replace(/[^\t]+$/, 'ff'.repeat(8)) };
    };
    await assert.rejects(fixture.start(LOOK, withGpus()), { failure: /could not be set.*devices/ });
  },
};
