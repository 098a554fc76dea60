import { expect, it } from 'vitest';
import { refusalReasons } from '#protocol/tasks/task-states.ts';
import { AgentWorld, launchMessage } from '../testing/world.ts';

const root = { name: 'root', uid: 0 };
const anna = { name: 'anna', uid: 1000 };

it.each([
  [root, undefined, { ownerAccount: 'anna' }, 'anna'],
  [root, undefined, { ownerAccount: 'anna', frameworkAccount: 'web' }, /only tasks of root/],
  [root, undefined, { frameworkAccount: 'web' }, 'web'],
  [root, 'bob', { ownerAccount: 'anna' }, /only tasks of root/],
  [root, 'bob', { frameworkAccount: 'web' }, 'bob'],
  [root, 'root', {}, 'root'],
  [root, '0', { ownerAccount: 'anna' }, /only tasks of root/],
  [anna, undefined, { ownerAccount: 'anna' }, 'its own'],
  [anna, '1000', {}, 1000],
  [root, '1000', {}, 1000],
  [root, undefined, { owner: 'admin', ownerAccount: 'root', frameworkAccount: '1000' }, 1000],
  [root, undefined, { owner: '1000', ownerAccount: '1000' }, '1000'],
  [root, '1000', { owner: '1000', ownerAccount: '1000' }, '1000'],
  [root, 'anna', { owner: '00', ownerAccount: '00' }, /only tasks of root/],
  [anna, undefined, { owner: '1000', ownerAccount: '1000' }, /the agent runs as "anna"/],
  [{ name: '1234', uid: 1234 }, undefined, { ownerAccount: '1234' }, 'its own'],
  [anna, undefined, { ownerAccount: 'bob' }, /the agent runs as "anna".* as "bob"/],
])('an agent of %j, a task that names %s, of %j: %s', (account, user, accounts, expected) => {
  const world = AgentWorld.registered({ account });
  const command = { value: 'id', ...(user && { user }) };
  world.sendFromMaster({ ...launchMessage('a.1', { info: { command } }), ...accounts });
  world.run(10);
  const ran = world.processes.launches.map((spec) => spec.user ?? 'its own');
  expect(ran).toEqual(expected instanceof RegExp ? [] : [expected]);
  if (expected instanceof RegExp) expect(world.updates('a.1')[0]?.message).toMatch(expected);
});

it.each([
  [root, { owner: 'anna', mayUseDocker: true }, true],
  [root, { owner: 'anna', mayUseDocker: false }, false],
  [root, { owner: 'anna' }, false],
  [undefined, { owner: 'anna' }, false],
  [anna, { owner: 'anna' }, true],
  [root, {}, true],
])('an agent of %j runs an image of %j: %s', (account, fields, isAllowed) => {
  const world = AgentWorld.registered({ account });
  const info = { command: { value: 'id' }, container: { docker: { image: 'app' } } };
  world.sendFromMaster({ ...launchMessage('a.1', { info }), ownerAccount: 'anna', ...fields });
  world.run(10);
  expect(world.processes.launches).toHaveLength(Number(isAllowed));
  if (!isAllowed) expect(refusalReasons).toContain(world.updates('a.1')[0]!.reason);
});
