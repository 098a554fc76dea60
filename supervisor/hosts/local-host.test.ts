import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DataDirectory } from '../config/data-directory.ts';
import type { UpOptions } from '../config/options.ts';
import type { Reporter } from '../core/reporter.ts';
import { LocalHost } from './local-host.ts';
import {
  type ClientContexts,
  type Enrollment,
  getLocalAccount,
  readEnrollment,
  writeEnrollment,
} from './model/enrollment.ts';

const createServer = (id: string) => ({
  id,
  address: id,
  portOffset: 0,
  publicKey: 'k'.repeat(43),
});

const plan = {
  role: { kind: 'ownNats' },
  joinedAs: 'second',
  handover: undefined,
  options: {} as UpOptions,
} as const;

test.each([[['first', 'second']], [['second']]])(
  "with servers %j, a joined master runs the tasks of local under the first host's account, and passes that account on",
  (servers) => {
    const directory = mkdtempSync(join(tmpdir(), 'mesozoo-host-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const data = new DataDirectory(directory);
    const enrollment: Enrollment = {
      ...createServer('second'),
      name: 'second',
      version: 1,
      servers: servers.map(createServer),
      joined: {
        invitation: '',
        clusterId: '0123456789abcdef',
        coords: [],
        masters: 1,
        account: 'anna',
      },
    };
    writeEnrollment(data, enrollment);
    const deps = {
      data,
      reporter: {} as Reporter,
      contexts: {} as ClientContexts,
      stopping: new AbortController().signal,
    };
    const beforeJoin = new LocalHost({ ...deps, plan: { ...plan, joinedAs: undefined } });
    expect(() => beforeJoin.open()).toThrow('during this start');
    const host = new LocalHost({ ...deps, plan });
    host.open();
    expect(host.getExtraArguments('master', 5050).join(' ')).toContain('--account anna');
    expect(host.getExtraArguments('agent', 5051)).not.toContain('--account');
    expect(getLocalAccount(readEnrollment(data))).toBe('anna');
  },
);
