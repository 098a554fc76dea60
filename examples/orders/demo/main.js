/** Runs the application, and meanwhile kills the leading master, a NATS node and the application. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Store } from '../store.js';
import { Cluster } from './cluster.js';

const POLL_MS = 50;
/** Tasks keep ending while the application is down. */
const DOWNTIME_MS = 2000;

const directory = mkdtempSync(join(tmpdir(), 'orders-'));
const store = new Store(join(directory, 'orders.db'));
const cluster = new Cluster(directory);
const interruption = new AbortController();
const { signal } = interruption;
for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => interruption.abort());
let application;

try {
  await cluster.start();
  console.log('mesozoo runs on three NATS nodes');
  application = startApplication();
  await killAfter(100, 'the leading master', () => cluster.killLeadingMaster());
  await killAfter(400, "the application's NATS node", () => cluster.killApplicationNode());
  await killAfter(600, 'the application', () => application.kill('SIGKILL'));
  await sleep(DOWNTIME_MS);
  application = startApplication();
  const [exitCode] = await once(application, 'exit', { signal });
  process.exitCode = exitCode ?? 1;
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
} finally {
  application?.kill('SIGKILL');
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
}

function startApplication() {
  return spawn(process.execPath, [join(import.meta.dirname, '../app.js')], {
    cwd: directory,
    env: { ...process.env, MESOZOO_NATS: cluster.getUrl('shop') },
    stdio: 'inherit',
  });
}

async function killAfter(results, victim, kill) {
  while (store.summarize().results < results) {
    if (application.exitCode !== null) throw new Error('the application has failed');
    await sleep(POLL_MS, undefined, { signal });
  }
  await kill();
  console.log(`${store.summarize().results} results: killed ${victim}`);
}
