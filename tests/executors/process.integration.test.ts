import { describe } from 'vitest';
import { contains, recovers, runsCommands } from './commands.ts';
import { ensurePrograms } from './programs.ts';
import { Setting } from './setting.ts';

const suite = describe.skipIf(await ensurePrograms());

suite('the executor process', () => {
  const at = new Setting({});
  runsCommands(at);
  recovers(at);
});

suite('the executor sandbox, as root', () => {
  const at = new Setting({ sandbox: true });
  runsCommands(at);
  contains(at);
  recovers(at);
});

suite('the executor sandbox, without root', () => {
  const at = new Setting({ sandbox: true, user: 'nobody' });
  runsCommands(at);
  contains(at);
});
