/** What a person at the command line has of a task that runs elsewhere: its input, Ctrl-C, a terminal, its ports. */
import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { listTasks } from '../../cli/tasks/lookup.ts';
import { connectCluster } from '../../runtime/nats/client-connection.ts';
import { freePort } from '../support/nats-server.ts';
import { commandsOn, PROMPT } from './command-run.ts';
import { pause, startCluster, type TestCluster } from './harness.ts';

const LIMIT_MS = 60_000;

let cluster: TestCluster;
const { mesozoo, inTerminal } = commandsOn(() => cluster.natsUrl);

beforeAll(async () => {
  cluster = await startCluster({ coords: 1, masters: 2, agents: 1 });
}, 120_000);
afterAll(() => cluster?.stop());

async function taskNamed(name: string) {
  const connection = await connectCluster({ url: cluster.natsUrl, cluster: 'mz' });
  try {
    return (await listTasks(connection, { name })).at(-1)!;
  } finally {
    await connection.close();
  }
}

describe('what is piped in', () => {
  it(
    'reaches the task whole, with its end, also while another master begins to lead',
    async () => {
      const bytes = randomBytes(20_000_000);
      const run = mesozoo('pipe', 'submit', '--', 'sha256sum');
      run.type(bytes.subarray(0, 10_000_000));
      while ((await taskNamed('sha256sum'))?.state !== 'TASK_RUNNING') await pause(50);
      await cluster.kill(await cluster.leadingMaster());
      run.child.stdin!.end(bytes.subarray(10_000_000));
      expect(await run.exit).toBe(0);
      expect(run.output).toContain(createHash('sha256').update(bytes).digest('hex'));
      for (const master of ['master-1', 'master-2'])
        if (cluster.pidOf(master) === undefined) cluster.start(master);
      await cluster.untilWell();
    },
    LIMIT_MS,
  );

  it(
    'comes once more when the task is tried again, and need not be read to its end',
    async () => {
      const again = mesozoo(
        'pipe',
        'submit',
        '--retry',
        '2',
        '--',
        'read x; echo "got $x"; exit 4',
      );
      again.type('five\nmore\n');
      expect(await again.exit).toBe(4);
      expect(again.output.match(/got five/g)).toHaveLength(2);
    },
    LIMIT_MS,
  );

  it(
    'is nothing where nothing is piped in',
    async () => {
      const run = mesozoo('ignore', 'submit', '--', 'cat; echo end');
      expect(await run.exit).toBe(0);
      expect(run.output).toBe('end\n');
    },
    LIMIT_MS,
  );

  it(
    'is gone on with by attach, when whoever has sent it is gone',
    async () => {
      const first = mesozoo('pipe', 'submit', '--name', 'reader', '--', 'cat; echo the end');
      first.type('one ');
      await first.says('one');
      first.child.kill('SIGKILL');
      const second = mesozoo('pipe', 'attach', 'reader');
      second.child.stdin!.end('two\n');
      expect(await second.exit).toBe(0);
      expect(second.output).toBe('two\nthe end\n');
    },
    LIMIT_MS,
  );

  it(
    'in part, when its agent is started again, ends the task and says why',
    async () => {
      const run = mesozoo('pipe', 'submit', '--', 'cat; echo the end');
      run.type('half');
      await run.says('half');
      await cluster.kill('agent-1');
      cluster.start('agent-1');
      expect(await run.exit).not.toBe(0);
      expect(run.output).toContain('its agent was started anew');
      expect(run.output).not.toContain('the end');
    },
    LIMIT_MS,
  );
});

describe('Ctrl-C', () => {
  it(
    'is SIGINT for the task, and then its end',
    async () => {
      const catches = 'trap "echo caught" INT; echo ready; while :; do sleep 0.05; done';
      const run = mesozoo('ignore', 'submit', '--', catches);
      await run.says('ready');
      run.child.kill('SIGINT');
      await run.says('caught');
      await pause(400); // two at once are taken for one
      run.child.kill('SIGINT');
      expect(await run.exit).toBe(143);
    },
    LIMIT_MS,
  );
});

describe('a terminal', () => {
  it(
    'is that of the task, with its size, and as it was when the task has ended',
    async () => {
      const run = inTerminal('submit', '--pty', '--name', 'shell', '--', 'bash', '--norc');
      await run.says(PROMPT);
      run.type('stty size; echo "is $TERM"; tty\r');
      await run.says(/30 100\r\nis vt100\r\n\/dev\/pts/);
      const [path] = run.output.match(/\/dev\/pts\/\d+/)!;
      execFileSync('stty', ['-F', path, 'rows', '40', 'cols', '120']);
      // Keys may overtake the new size.
      run.type('until stty size | grep "40.120"; do sleep 0.05; done\r');
      await run.says(/40 120\r\n[^\n]*[$#] $/);
      run.type(`sh -c 'echo "sleeps $((1 + 1))"; exec sleep 100'\r`);
      await run.says('sleeps 2');
      run.type('\u0003');
      await run.says(PROMPT);
      run.type('echo "after $?"\r');
      await run.says('after 130');
      run.type('exit 5\r');
      expect(await run.exit).toBe(0);
      expect(run.output).toContain('left with 5');
      expect(run.output).toMatch(/ icanon .* echo /s);
    },
    LIMIT_MS,
  );

  it(
    'that closes leaves the task running, and attach returns to it',
    async () => {
      const first = inTerminal('submit', '--pty', '--name', 'kept', '--', 'bash', '--norc');
      await first.says(PROMPT);
      first.type('kept=yes\r');
      await first.says(/yes\r\n[^\n]*[$#] $/);
      first.child.kill('SIGKILL');
      await first.exit;
      const second = inTerminal('attach', 'kept');
      // Its prompt is drawn again for whoever returns.
      await second.says(PROMPT);
      second.type('echo "is it $kept"; exit 6\r');
      expect(await second.exit).toBe(0);
      expect(second.output).toContain('is it yes');
      expect(second.output).toContain('left with 6');
      expect(second.output).not.toContain('kept=yes');
    },
    LIMIT_MS,
  );

  it(
    'is left with Enter ~ .',
    async () => {
      const run = inTerminal('submit', '--pty', '--name', 'left', '--', 'bash', '--norc');
      await run.says(PROMPT);
      run.type('\r~.');
      expect(await run.exit).toBe(0);
      expect(run.output).toMatch(/goes on; mesozoo attach/);
      const { taskId, state } = await taskNamed('left');
      expect(state).toBe('TASK_RUNNING');
      expect(await mesozoo('ignore', 'kill', taskId).exit).toBe(0);
    },
    LIMIT_MS,
  );
});

const server = `
const http = require('node:http');
http.createServer((request, response) => {
  const all = [];
  request.on('data', (piece) => all.push(piece));
  request.on('end', () => response.end(Buffer.concat(all)));
}).listen(Number(process.argv[1]), '127.0.0.1', () => console.log('listens'));`;

describe('forward', () => {
  it(
    'brings a port of the task here: many connections, any bytes, ends in both directions',
    async () => {
      const [there, here] = [await freePort(), await freePort()];
      const task = mesozoo(
        ...(['ignore', 'submit', '--name', 'web', '--', process.execPath, '-e', server] as const),
        String(there),
      );
      await task.says('listens');
      const forward = mesozoo('ignore', 'forward', 'web', `${here}:${there}`);
      await forward.says(new RegExp(`127.0.0.1:${here} is port ${there} of task \\d+ \\(web\\)`));
      const bodies = Array.from({ length: 30 }, (_, at) => randomBytes(at * 100_000));
      const echoed = await Promise.all(
        bodies.map(async (body) => {
          const reply = await fetch(`http://127.0.0.1:${here}/`, { method: 'POST', body });
          return Buffer.from(await reply.arrayBuffer());
        }),
      );
      expect(echoed.map((body, at) => body.equals(bodies[at]!))).not.toContain(false);

      const halfClosed = connect({ port: here, host: '127.0.0.1', allowHalfOpen: true });
      halfClosed.end('GET / HTTP/1.0\r\n\r\n');
      let answer = '';
      for await (const piece of halfClosed) answer += String(piece);
      expect(answer).toMatch(/^HTTP\/1.1 200 OK/);

      task.child.kill('SIGINT');
      expect(await forward.exit).toBe(0);
    },
    LIMIT_MS,
  );
});

it('leaves no fault behind', () => {
  expect(cluster.deaths.filter(({ name }) => String(name).startsWith('agent'))).toEqual([]);
  const log = readFileSync(join(cluster.directory, 'logs', 'agent-1.log'), 'utf8');
  expect(log).not.toMatch(/word of an attached client ignored|crashed/);
});
