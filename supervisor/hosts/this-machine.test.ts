import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Terminal } from '../../cli/up/terminal.ts';
import { DataDirectory } from '../config/data-directory.ts';
import type { UpOptions } from '../config/options.ts';
import { type Enrolment, localAccountOf, readEnrolment, writeEnrolment } from './join/enrolment.ts';
import { ThisMachine } from './this-machine.ts';

const serverOf = (id: string) => ({ id, address: id, portOffset: 0, publicKey: 'k'.repeat(43) });

test.each([[['first', 'second']], [['second']]])(
  "among %j a joined master runs the tasks of local as the first machine's account, and tells that to the next",
  (servers) => {
    const directory = mkdtempSync(join(tmpdir(), 'mesozoo-machine-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const data = new DataDirectory(directory);
    const enrolment: Enrolment = {
      ...serverOf('second'),
      name: 'second',
      clusterKey: '',
      version: 1,
      servers: servers.map(serverOf),
      joined: {
        invitation: '',
        clusterId: '0123456789abcdef',
        coords: [],
        masters: 1,
        options: {},
        account: 'anna',
      },
    };
    writeEnrolment(data, enrolment);
    const machine = new ThisMachine({} as UpOptions, data, {} as Terminal);
    machine.open();
    expect(machine.argumentsOf('master', 5050).join(' ')).toContain('--account anna');
    expect(machine.argumentsOf('agent', 5051)).not.toContain('--account');
    expect(localAccountOf(readEnrolment(data))).toBe('anna');
  },
);
