/** Where an installed package keeps the data and settings of a host. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Lab } from './lab.ts';

const TIMEOUT_MS = 400_000;
const SMALL = '--no-example --coords 1 --masters 1';

let lab: Lab;
beforeAll(async () => {
  lab = await Lab.open();
}, TIMEOUT_MS);
afterAll(() => lab.close(), TIMEOUT_MS);

test(
  "root's data are open to colleagues, and hosts with one home keep theirs apart",
  async () => {
    const head = await lab.addInstalledHost('head');
    expect(await head.runOk(`cd; mesozoo up --detach ${SMALL}`)).toContain(
      'directory: /var/lib/mesozoo',
    );
    expect(await head.runOk('cd; mesozoo slurm srun hostname', 'ada')).toBe('head');
    const trial = 'mkdir -p /tmp/trial/.mesozoo; cd /tmp/trial; mesozoo';
    expect(await head.runOk(`${trial} down`, 'ada')).toContain('run this command as root');
    expect((await head.run(`${trial} up --detach`)).all).toContain('running from /var/lib/mesozoo');

    const [one, two] = [await lab.addHost('one'), await lab.addHost('two')];
    for (const host of [one, two])
      await host.runOk(
        `${await head.runOk('mesozoo host invite')} --attributes rack:${host.name}`,
        'ada',
      );
    for (const name of ['lib', 'state'])
      expect(await head.runOk(`ls ~/.local/${name}`, 'ada')).toBe('mesozoo-one\nmesozoo-two');
    expect(await head.runOk('mesozoo whoami', 'ada')).toContain('ada');
    const mesozoo = '~/.local/bin/mesozoo';
    expect(await two.runOk(`${mesozoo} context ls`, 'ada')).toMatch(/\* +two/);

    // The directory in which `up` would have put the data of a first host.
    await head.runOk('mkdir ~/.mesozoo; hostname > ~/.mesozoo/hostname', 'ada');
    expect(await one.runOk(`cd; ${mesozoo} down; ${mesozoo} up --detach`, 'ada')).toContain(
      '--attributes rack:one',
    );
    await two.runOk(`cd; ${mesozoo} leave`, 'ada');
    expect((await two.run(`cd; ${mesozoo} up`, 'ada')).all).toContain('belongs to the host head');
    expect(await two.runOk(await head.runOk('mesozoo host invite'), 'ada')).toContain(
      '--attributes rack:two',
    );
    await Promise.all([head, one, two].map((host) => host.cutPower()));
  },
  TIMEOUT_MS,
);

test(
  'data in /root are found, and their settings override the options of an old unit',
  async () => {
    const host = await lab.addInstalledHost('old');
    // Release 1.2 left the data in the working directory, and the options in the unit.
    await host.runOk(`set -e; cd; chmod 700 .
    mesozoo up --at-boot --data /root/.mesozoo ${SMALL} --port-offset 100 --anonymous on
    cd /; mesozoo down
    sed -i '/^ExecStart=/s/$/ --port-offset 100 --anonymous on/' /etc/systemd/system/mesozoo.service`);
    const output = await host.runOk('cd /; mesozoo up --detach --no-example --unset anonymous');
    expect(output).toContain('Settings: --masters 1 --port-offset 100 (');
    for (const text of [output, (await host.run('cd /tmp; mesozoo doctor')).all])
      expect(text).toContain('other accounts cannot enter /root');
    await host.runOk('cd /tmp; mesozoo ps && test ! -e /var/lib/mesozoo');

    await host.cutPower();
    await host.boot();
    await expect
      .poll(() => host.runOk('cat /var/log/mesozoo.log'), { timeout: 120_000, interval: 1000 })
      .toMatch(/overrides the options in the systemd unit.*credentials are required/s);
  },
  TIMEOUT_MS,
);
