import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DataDirectory } from '../config/data-directory.ts';
import { claimForThisHost } from '../config/settings.ts';
import { HOSTNAME_FILE, readOwner } from '../core/default-data.ts';
import type { Reporter } from '../core/reporter.ts';
import { ProcessRecorder } from './process-recorder.ts';

test('a directory belongs to the host that records its processes, which writes its name once', () => {
  const data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-recorder-')));
  onTestFinished(() => rmSync(data.path, { recursive: true }));
  data.writeText(HOSTNAME_FILE, 'another-host\n');
  new ProcessRecorder(data, {} as Reporter, 0).record([]);
  expect(readOwner(data.path)).toBe(hostname());
  // A further write would fail, as on a full disk.
  mkdirSync(data.resolve(`${HOSTNAME_FILE}.new`));
  expect(() => claimForThisHost(data)).not.toThrow();
});
