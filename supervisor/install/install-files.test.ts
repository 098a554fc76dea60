import { mkdtempDisposableSync, readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import type { Archives } from './archives.ts';
import { InstallFiles } from './install-files.ts';

test('a request that cannot wait for the archives is refused, and the next one joins the build', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'mesozoo-install-'));
  const built = Promise.withResolvers<Archives>();
  const build = vi.fn(() => built.promise);
  const files = new InstallFiles(directory.path, build);
  const invitation = { host: 'head', port: 1, token: 'token', invitationId: 'i1' };
  const timeout = new AbortController();

  const first = files.createJoinCommand(invitation, timeout.signal);
  timeout.abort();
  await expect(first).rejects.toMatchObject({ code: 'UNAVAILABLE', missing: 'package' });
  expect(readdirSync(join(directory.path, 'installers'))).toEqual([]);

  const second = files.createJoinCommand(invitation, new AbortController().signal);
  const archive = { digest: 'abc', bytes: 1 };
  built.resolve({ package: archive, node: archive, addonVersion: '3' });
  expect(await second).toContain('MESOZOO_INVITATION=token');
  expect(build).toHaveBeenCalledOnce();
});
