/**
 * `mesozoo/testing`, for the user's own Node; testing.d.cts describes it. The cluster belongs to a
 * separate process (cli/test-cluster/main.ts), which cleans up when its stdin closes.
 */
const { spawn } = require('node:child_process');
const { once } = require('node:events');
const { join } = require('node:path');
const { createInterface } = require('node:readline');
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
  return { ...JSON.parse(line), stop };
}

function spawnOwner(options, env) {
  const inherited = Object.entries(process.env).filter(([name]) => !NOT_INHERITED.test(name));
  const program = join(__dirname, 'run-test-cluster.cjs');
  return spawn(
    process.execPath,
    [join(__dirname, 'mesozoo.mjs'), 'run', program, JSON.stringify(options)],
    {
      // It must survive a signal to the test runner's process group.
      detached: true,
      env: { ...Object.fromEntries(inherited), MESOZOO_CPU_PRIORITY: '0', ...env },
    },
  );
}

module.exports = { skipTime, startCluster };
