/** Serves etcd's API to one kube-apiserver. See docs/integrations/kubernetes.md. */
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { setInterval } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { CallError, FatalError } from './errors.ts';
import { type Log, openLog } from './log.ts';
import { loadLogin } from './login.ts';
import { connectQuorum } from './quorum.ts';
import { Sequencer } from './sequencer.ts';
import { listen } from './server.ts';

const COLLECTION_INTERVAL_MS = 1000;
const STOP_TIMEOUT_MS = 5000;
const USAGE = `usage: npm start -- --socket PATH [--login FILE] [--root ZNODE]

  --socket PATH  the Unix socket for kube-apiserver's --etcd-servers=unix://PATH
  --login FILE   the secret of all adapters; created if missing (~/.config/mesozoo/kubernetes-login)
  --root ZNODE   where this Kubernetes cluster's data is kept (/kubernetes)`;

function readOptions() {
  const text = { type: 'string' } as const;
  const options = { socket: text, login: text, root: text, help: { type: 'boolean' } } as const;
  try {
    const { socket, login, root = '/kubernetes', help } = parseArgs({ options }).values;
    if (help) return exit(USAGE, 0);
    if (!socket) throw new FatalError('--socket is missing');
    if (!/^\/\w[\w.-]*$/.test(root)) throw new FatalError('--root must be a name such as /staging');
    const config = process.env.XDG_CONFIG_HOME || join(homedir(), '.config');
    // npm runs a script in the package's directory, and passes the caller's in INIT_CWD.
    const toAbsolute = (path: string) => resolve(process.env.INIT_CWD ?? '', path);
    const loginFile = toAbsolute(login ?? join(config, 'mesozoo/kubernetes-login'));
    return { socket: toAbsolute(socket), loginFile, root };
  } catch (error) {
    return exit(`${(error as Error).message}\n${USAGE}`, 2);
  }
}

function exit(message: unknown, code: number): never {
  console[code === 0 ? 'log' : 'error'](message);
  process.exit(code);
}

async function collectGarbage(log: Log): Promise<void> {
  for await (const _ of setInterval(COLLECTION_INTERVAL_MS))
    await log
      .collectGarbage()
      .catch((error) => error instanceof CallError || Promise.reject(error));
}

try {
  const { socket, loginFile, root } = readOptions();
  // The socket and the login file are private from the moment that they are created.
  process.umask(0o077);
  const log = await openLog(await connectQuorum(loadLogin(loginFile), root));
  const sequencer = new Sequencer(log);
  const stop = await listen(sequencer, socket);
  for (const signal of ['SIGINT', 'SIGTERM'])
    process.on(signal, () => {
      setTimeout(() => process.exit(0), STOP_TIMEOUT_MS);
      void stop().then(() => process.exit(0));
    });
  console.log(`Serving ${root} at revision ${log.getStore().revision} on unix://${socket}`);
  await Promise.all([sequencer.run(), collectGarbage(log)]);
} catch (error) {
  const isExpected = error instanceof FatalError || 'code' in (error as Error);
  exit(isExpected ? `The adapter stops: ${(error as Error).message}` : error, 1);
}
