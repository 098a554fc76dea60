/** A real process whose stderr is a pipe, as under Docker, or a socket, as under systemd. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, mkdtempSync, openSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';

const LINES = 400;
const PROGRAM = `
  import { createLogger } from '${new URL('log.ts', import.meta.url)}';
  const log = createLogger({ level: 'info', fields: {} });
  for (let index = 0; index < ${LINES}; index += 1) {
    log.info('line', { text: 'x'.repeat(20_000) });
    await new Promise(setImmediate);
  }
  console.log('running');
  process.stdin.resume().on('end', () => {
    log.fatal('crashed');
    process.exit(70);
  });`;

function openPipe() {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-log-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'pipe');
  execFileSync('mkfifo', [path]);
  const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  return { writer: openSync(path, 'w'), reader: new Socket({ fd, writable: false }) };
}

describe.each(['pipe', 'socket'])('a process runs on with a full %s', (kind) => {
  async function start() {
    const pipe = kind === 'pipe' ? openPipe() : undefined;
    const child = spawn(process.execPath, ['--input-type=module', '--eval', PROGRAM], {
      stdio: ['pipe', 'pipe', pipe?.writer ?? 'pipe'],
    });
    if (pipe !== undefined) closeSync(pipe.writer);
    const reader = pipe?.reader ?? child.stderr!;
    onTestFinished(() => {
      child.kill('SIGKILL');
      reader.destroy();
    });
    await once(child.stdout!, 'data');
    const crash = async () => {
      child.stdin!.end();
      return (await once(child, 'exit'))[0];
    };
    return { reader, crash };
  }

  it('and writes or counts every line, up to that of its crash', async () => {
    const { reader, crash } = await start();
    const [output] = await Promise.all([text(reader), crash()]);
    const lines = output
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(lines.pop()).toMatchObject({ message: 'crashed' });
    expect(lines).toContainEqual(expect.objectContaining({ code: 'STALLED' }));
    expect(lines.reduce((sum, { count = 1 }) => sum + count, 0)).toBe(LINES);
  });

  it.each(['stays full', 'is closed'])('and exits with its code if that %s', async (fault) => {
    const { reader, crash } = await start();
    if (fault === 'is closed') reader.destroy();
    expect(await crash()).toBe(70);
  });
});
