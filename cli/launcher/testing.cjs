/**
 * `mesozoo/testing`, for the user's own Node; testing.d.cts describes it. The cluster belongs to a
 * separate process (cli/test-cluster/main.ts), which cleans up when its stdin closes.
 */
const { execFile, spawn } = require('node:child_process');
const { once } = require('node:events');
const { join } = require('node:path');
const { createInterface } = require('node:readline');
const { promisify } = require('node:util');
const { skipTime } = require('./skip-time.cjs');

/** The settings of the user's real cluster, and of the test runner. */
const NOT_INHERITED = /^(MESOZOO_.*|NODE_OPTIONS|NODE_V8_COVERAGE)$/;

async function startCluster({ signal, env, ...options } = {}) {
  signal?.throwIfAborted();
  const child = spawnOwner(options, env);
  const handles = [child, ...child.stdio];
  const closed = once(child, 'close');
  let output = '';
  child.stderr.setEncoding('utf8').on('data', (text) => {
    output += text;
  });
  const requestStop = () => child.stdin.destroy();
  const stop = async () => {
    for (const handle of handles) handle.ref();
    requestStop();
    const [exitCode] = await closed;
    if (exitCode !== 0) throw new Error(`the test cluster has failed:\n${output.trim()}`);
  };

  let abort;
  const line = await new Promise((resolve, reject) => {
    abort = () => {
      requestStop();
      reject(signal.reason);
    };
    signal?.addEventListener('abort', abort);
    createInterface(child.stdout).once('line', resolve);
    closed.then(
      () => reject(new Error(`the test cluster did not start:\n${output.trim()}`)),
      reject,
    );
  }).finally(() => {
    signal?.removeEventListener('abort', abort);
    // A test that does not stop its cluster must still be able to exit.
    for (const handle of handles) handle.unref();
  });
  const address = JSON.parse(line);
  return { ...address, stop, deploy: (service) => deploy(address, service) };
}

/** The cluster shares this host's disk, so a worker needs no copy of the project and no install. */
async function deploy(cluster, service) {
  const place = service.source === undefined ? { cwd: process.cwd() } : {};
  const defaults = {
    name: 'worker',
    ...place,
    resources: { cpus: 0.1 },
    update: { minReadySeconds: 0 },
  };
  const words = [join(__dirname, 'mesozoo.mjs'), 'service', 'apply', '-'];
  const applying = promisify(execFile)(process.execPath, words, {
    env: { ...listInheritedVariables(), ...cluster.env },
  });
  applying.child.stdin.end(JSON.stringify({ ...defaults, ...service }));
  await applying;
}

function listInheritedVariables() {
  return Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !NOT_INHERITED.test(name)),
  );
}

function spawnOwner(options, env) {
  const program = join(__dirname, 'run-test-cluster.cjs');
  return spawn(
    process.execPath,
    [join(__dirname, 'mesozoo.mjs'), 'run', program, JSON.stringify(options)],
    {
      // It must survive a signal to the test runner's process group.
      detached: true,
      env: { ...listInheritedVariables(), MESOZOO_CPU_PRIORITY: '0', ...env },
    },
  );
}

module.exports = { skipTime, startCluster };
