import { describe } from 'vitest';
import { testCommands, testIsolation, testRecovery } from './commands.ts';
import { ExecutorFixture } from './fixture.ts';

describe('the executor process', () => {
  const at = new ExecutorFixture({});
  testCommands(at);
  testRecovery(at);
});

describe('the executor sandbox, as root', () => {
  const at = new ExecutorFixture({ sandbox: true });
  testCommands(at);
  testIsolation(at);
  testRecovery(at);
});

describe('the executor sandbox, without root', () => {
  const at = new ExecutorFixture({ sandbox: true, user: 'nobody' });
  testCommands(at);
  testIsolation(at);
});
