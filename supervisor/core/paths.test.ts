import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

test.each([
  ['/usr', 'lib/mesozoo'],
  ['/', '/usr/lib/mesozoo'],
])('in %s, shows a path as %s', (cwd, expected) => {
  const script = `import { formatPath } from '${new URL('paths.ts', import.meta.url)}';
    process.stdout.write(formatPath('/usr/lib/mesozoo'));`;
  expect(execFileSync(process.execPath, ['-e', script], { cwd, encoding: 'utf8' })).toBe(expected);
});
