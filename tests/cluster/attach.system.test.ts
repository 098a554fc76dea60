/**
 * Attaching to a remote task from the command line: stdin, Ctrl-C, terminals and port forwarding.
 */
import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { listTasks } from '#cli/tasks/lookup.ts';
import { limits } from '#protocol/core/limits.ts';
import { connectCluster } from '#runtime/nats/client-connection.ts';
import { reservePort } from '../support/nats-server.ts';
import { createCommandRunners, PROMPT } from './command-runner.ts';
import { pause, type TestCluster } from './harness.ts';
import { useSharedCluster } from './shared-cluster.ts';

const TIMEOUT_MS = 60_000;

let cluster: TestCluster;
const { mesozoo, inTerminal } = createCommandRunners(() => cluster.natsUrl);

useSharedCluster((shared) => {
  cluster = shared;
});

async function findTask(name: string) {
  const connection = await connectCluster({ url: cluster.natsUrl, cluster: 'mz' });
  try {
    return (await listTasks(connection, { name })).at(-1)!;
  } finally {
    await connection.close();
  }
}

it(
  '--kill-on-exit outlasts a lost quorum, and kill -9 leaves no task',
  async () => {
    const run = mesozoo(
      'ignore',
      'submit',
      '--kill-on-exit',
      '-n',
      'tied',
      '--',
      'echo pid $$; exec sleep 600',
    );
    await run.waitForOutput(/pid \d+\n/);
    const pid = Number(/pid (\d+)/.exec(run.output)![1]);
    await cluster.kill('coord-1');
    await pause(limits.sessionTimeoutDefaultMs + 1_000);
    cluster.start('coord-1');
    await cluster.waitUntilHealthy();
    // A plan checks the session with the quorum.
    const connection = await connectCluster({ url: cluster.natsUrl, cluster: 'mz' });
    onTestFinished(() => connection.close());
    const request = {
      name: 'plan',
      command: 'true',
      lease: (await findTask('tied')).request.lease,
    };
    await connection.call('task.plan', request);
    const submitWorker = () =>
      mesozoo('ignore', 'submit', '-d', '--hold', '--lease', 'tied', '-n', 'worker', '--', 'true');
    expect(await submitWorker().exit).toBe(0);
    expect((await findTask('tied')).state).toBe('TASK_RUNNING');

    run.child.kill('SIGKILL');
    const killed = { state: 'TASK_KILLED', reason: 'REASON_LEASE_ENDED' };
    await expect
      .poll(() => findTask('worker'), { interval: 1_000, timeout: TIMEOUT_MS })
      .toMatchObject(killed);
    await expect.poll(() => findTask('tied')).toMatchObject(killed);
    expect(() => process.kill(pid, 0)).toThrow('ESRCH');
    await submitWorker().waitForOutput('has ended as killed');
  },
  3 * TIMEOUT_MS,
);

describe('piped stdin', () => {
  it(
    'reaches the task completely, including EOF, across a master failover',
    async () => {
      const bytes = randomBytes(20_000_000);
      const run = mesozoo('pipe', 'submit', '--', 'sha256sum');
      run.type(bytes.subarray(0, 10_000_000));
      while ((await findTask('sha256sum'))?.state !== 'TASK_RUNNING') await pause(50);
      await cluster.kill(await cluster.leadingMaster());
      run.child.stdin!.end(bytes.subarray(10_000_000));
      expect(await run.exit).toBe(0);
      expect(run.output).toContain(createHash('sha256').update(bytes).digest('hex'));
      for (const master of ['master-1', 'master-2'])
        if (cluster.pidOf(master) === undefined) cluster.start(master);
      await cluster.waitUntilHealthy();
    },
    TIMEOUT_MS,
  );

  it(
    'is replayed for a retry, and need not be read to its end',
    async () => {
      const run = mesozoo('pipe', 'submit', '--retry', '2', '--', 'read x; echo "got $x"; exit 4');
      run.type('five\nmore\n');
      expect(await run.exit).toBe(4);
      expect(run.output.match(/got five/g)).toHaveLength(2);
    },
    TIMEOUT_MS,
  );

  it(
    'is empty when nothing is piped in',
    async () => {
      const run = mesozoo('ignore', 'submit', '--', 'cat; echo end');
      expect(await run.exit).toBe(0);
      expect(run.output).toBe('end\n');
    },
    TIMEOUT_MS,
  );

  it(
    'is continued by attach after the submitting command has died',
    async () => {
      const first = mesozoo('pipe', 'submit', '--name', 'reader', '--', 'cat; echo the end');
      first.type('one ');
      await first.waitForOutput('one');
      first.child.kill('SIGKILL');
      const second = mesozoo('pipe', 'attach', 'reader');
      second.child.stdin!.end('two\n');
      expect(await second.exit).toBe(0);
      expect(second.output).toBe('two\nthe end\n');
    },
    TIMEOUT_MS,
  );

  it(
    'goes on when the agent restarts in the middle of it',
    async () => {
      const run = mesozoo('pipe', 'submit', '--', 'dd bs=1 count=10');
      run.type('half');
      await run.waitForOutput('half');
      await cluster.kill('agent-1');
      cluster.start('agent-1');
      run.type(', rest');
      expect(await run.exit).toBe(0);
      expect(run.output).toMatch(/half.*, rest/s);
    },
    TIMEOUT_MS,
  );
});

describe('Ctrl-C', () => {
  it(
    'sends SIGINT to the task the first time, and kills it the second time',
    async () => {
      const trapScript = 'trap "echo caught" INT; echo ready; while :; do sleep 0.05; done';
      const run = mesozoo('ignore', 'submit', '--', trapScript);
      await run.waitForOutput('ready');
      run.child.kill('SIGINT');
      await run.waitForOutput('caught');
      await pause(400); // Two signals in quick succession count as one.
      run.child.kill('SIGINT');
      expect(await run.exit).toBe(143);
    },
    TIMEOUT_MS,
  );
});

describe('a terminal', () => {
  it(
    'is connected to the task, follows resizes, and is restored when the task ends',
    async () => {
      const run = inTerminal('submit', '--pty', '--name', 'shell', '--', 'bash', '--norc');
      await run.waitForOutput(PROMPT);
      run.type('stty size; echo "is $TERM"; tty\r');
      await run.waitForOutput(/30 100\r\nis vt100\r\n\/dev\/pts/);
      const [path] = run.output.match(/\/dev\/pts\/\d+/)!;
      execFileSync('stty', ['-F', path, 'rows', '40', 'cols', '120']);
      // Keystrokes may overtake the resize.
      run.type('until stty size | grep "40.120"; do sleep 0.05; done\r');
      await run.waitForOutput(/40 120\r\n[^\n]*[$#] $/);
      run.type(`sh -c 'echo "sleeps $((1 + 1))"; exec sleep 100'\r`);
      await run.waitForOutput('sleeps 2');
      run.type('\u0003');
      await run.waitForOutput(PROMPT);
      run.type('echo "after $?"\r');
      await run.waitForOutput('after 130');
      run.type('exit 5\r');
      expect(await run.exit).toBe(0);
      expect(run.output).toContain('left with 5');
      expect(run.output).toMatch(/ icanon .* echo /s);
    },
    TIMEOUT_MS,
  );

  it(
    'leaves the task running when it closes, and attach reconnects to the task',
    async () => {
      const first = inTerminal('submit', '--pty', '--name', 'kept', '--', 'bash', '--norc');
      await first.waitForOutput(PROMPT);
      first.type('kept=yes\r');
      await first.waitForOutput(/yes\r\n[^\n]*[$#] $/);
      first.child.kill('SIGKILL');
      await first.exit;
      const second = inTerminal('attach', 'kept');
      // The prompt is redrawn for a client that reattaches.
      await second.waitForOutput(PROMPT);
      second.type('echo "is it $kept"; exit 6\r');
      expect(await second.exit).toBe(0);
      expect(second.output).toContain('is it yes');
      expect(second.output).toContain('left with 6');
      expect(second.output).not.toContain('kept=yes');
    },
    TIMEOUT_MS,
  );

  it(
    'detaches on Enter ~ .',
    async () => {
      const run = inTerminal('submit', '--pty', '--name', 'left', '--', 'bash', '--norc');
      await run.waitForOutput(PROMPT);
      run.type('\r~.');
      expect(await run.exit).toBe(0);
      expect(run.output).toMatch(/keeps running; to return, run: mesozoo attach/);
      const { taskId, state } = await findTask('left');
      expect(state).toBe('TASK_RUNNING');
      expect(await mesozoo('ignore', 'kill', taskId).exit).toBe(0);
    },
    TIMEOUT_MS,
  );
});

const server = `
const http = require('node:http');
http.createServer((request, response) => {
  const all = [];
  request.on('data', (piece) => all.push(piece));
  request.on('end', () => response.end(Buffer.concat(all)));
}).listen(Number(process.argv[1]), '127.0.0.1', () => console.log('listens'));`;

const REPORT_END = `socket.write('a part');
socket.on('error', ({ code }) => console.log(code)).on('close', () => process.exit()).resume()`;

/** Connects through `forward` to a new task, which runs `onConnection` with its `socket`. */
async function connectToTask(name: string, onConnection: string) {
  const [remotePort, localPort] = [await reservePort(), await reservePort()];
  const script = `require('node:net').createServer((socket) => { ${onConnection} })
    .listen(${remotePort}, '127.0.0.1', () => console.log('listens'))`;
  const task = mesozoo('ignore', 'submit', '--name', name, '--', process.execPath, '-e', script);
  await task.waitForOutput('listens');
  const forward = mesozoo('ignore', 'forward', name, `${localPort}:${remotePort}`);
  onTestFinished(() => void forward.child.kill());
  await forward.waitForOutput(`is port ${remotePort}`);
  return { task, forward, client: connect(localPort, '127.0.0.1') };
}

describe('forward', () => {
  it(
    "forwards a task's port: concurrent connections, binary data and half-close",
    async () => {
      const [remotePort, localPort] = [await reservePort(), await reservePort()];
      const task = mesozoo(
        ...(['ignore', 'submit', '--name', 'web', '--', process.execPath, '-e', server] as const),
        String(remotePort),
      );
      await task.waitForOutput('listens');
      const forward = mesozoo('ignore', 'forward', 'web', `${localPort}:${remotePort}`);
      await forward.waitForOutput(
        new RegExp(`127.0.0.1:${localPort} is port ${remotePort} of task \\d+ \\(web\\)`),
      );
      const bodies = Array.from({ length: 30 }, (_, index) => randomBytes(index * 100_000));
      const echoed = await Promise.all(
        bodies.map(async (body) => {
          const reply = await fetch(`http://127.0.0.1:${localPort}/`, { method: 'POST', body });
          return Buffer.from(await reply.arrayBuffer());
        }),
      );
      expect(echoed.map((body, index) => body.equals(bodies[index]!))).not.toContain(false);

      const halfClosed = connect({ port: localPort, host: '127.0.0.1', allowHalfOpen: true });
      halfClosed.end('GET / HTTP/1.0\r\n\r\n');
      let response = '';
      for await (const chunk of halfClosed) response += String(chunk);
      expect(response).toMatch(/^HTTP\/1.1 200 OK/);

      task.child.kill('SIGINT');
      expect(await forward.exit).toBe(0);
    },
    TIMEOUT_MS,
  );

  it(
    'delivers the last bytes of a task that has ended',
    async () => {
      const bytes = 12_000_000;
      const { task, forward, client } = await connectToTask(
        'sender',
        `socket.end(Buffer.alloc(${bytes}), () => process.exit())`,
      );
      let received = 0;
      // A slow reader leaves the buffers on the way full when the task ends.
      for await (const chunk of client) {
        received += chunk.length;
        await pause(10);
      }
      expect([received, await task.exit, await forward.exit]).toEqual([bytes, 0, 0]);
    },
    TIMEOUT_MS,
  );

  it(
    'resets both ends when it is interrupted',
    async () => {
      const { task, forward, client } = await connectToTask('interrupted', REPORT_END);
      await once(client, 'data');
      forward.child.kill('SIGINT');
      await expect(once(client, 'end')).rejects.toThrow('ECONNRESET');
      await task.waitForOutput('ECONNRESET');
    },
    TIMEOUT_MS,
  );
});

it('the agent has neither exited nor logged an error', () => {
  expect(cluster.exits.filter(({ name }) => String(name).startsWith('agent'))).toEqual([]);
  const log = readFileSync(join(cluster.directory, 'logs', 'agent-1.log'), 'utf8');
  expect(log).not.toMatch(/ignoring invalid message from attached client|crashed/);
});

it(
  'forward resets both ends, and says so, when the agent is killed',
  async () => {
    const { task, forward, client } = await connectToTask('cut', REPORT_END);
    await once(client, 'data');
    const ended = once(client, 'end');
    await cluster.kill('agent-1');
    cluster.start('agent-1');
    await expect(ended).rejects.toThrow('ECONNRESET');
    await task.waitForOutput('ECONNRESET');
    await forward.waitForOutput('was cut off: lost contact with the agent');
  },
  TIMEOUT_MS,
);
