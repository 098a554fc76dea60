import { expect, test } from 'vitest';
import { parseUnit } from './systemd.ts';

const USER = '/user.slice/user-1000.slice';

test.each([
  ['/mesozoo.slice/mesozoo.service', 'mesozoo.service', 'mesozoo.slice', 0],
  ['/system.slice/mesozoo.service/supervisor', 'mesozoo.service', 'system.slice', 0],
  ['/init.scope', 'init.scope', '-.slice', 0],
  [`${USER}/session-3.scope`, 'session-3.scope', 'user-1000.slice', 0],
  [`${USER}/user@1000.service/app.slice/a.service`, 'a.service', 'app.slice', 1000],
])('%s is a unit', (path, name, slice, managerUid) => {
  expect(parseUnit(path)).toMatchObject({ name, slice, managerUid });
});

test.each([
  '/',
  '/system.slice/slurmstepd.scope/job_1/step_0',
  '/machine.slice/guest.scope/payload/system.slice/a.service',
])('%s is managed by another program', (path) => {
  expect(parseUnit(path)).toBeUndefined();
});
