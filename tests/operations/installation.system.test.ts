/** Installs mesozoo outside the checkout as an ordinary account, and runs a task. Needs root. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { ensureNatsServer } from '#supervisor/nats/nats-server.ts';
import { reservePortOffset } from '../support/nats-server.ts';
import { packCheckout } from './upgrade/release.ts';

const UID = 43_100;
const TIMEOUT_MS = 1_200_000;
const root = resolve(import.meta.dirname, '../..');

/** `prepare` runs as root in the account's home, and `install` as the account. */
async function installAndRun(prepare: string, install: string): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-installation-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const offset = await reservePortOffset(1, [4222, 5050, 5051]);
  const { path: natsServer } = await ensureNatsServer(() => undefined);
  const asAccount = `${install}
trap 'mesozoo down' EXIT
mesozoo up --detach --no-example --no-link --coords 1 --masters 1 --port-offset ${offset}
mesozoo submit --cpus 0.1 -- 'echo "task of $(id -u)"'`;
  // The checkout, which has our Node, may be closed to the account.
  const script = `exec 2>&1
${prepare}
mkdir bin; cp "${process.execPath}" "${natsServer}" bin; chown -R ${UID}:${UID} .
setpriv --reuid ${UID} --regid ${UID} --clear-groups env -i HOME="$PWD" \
  PATH="$PWD/bin:$PWD/node_modules/.bin:/usr/local/bin:/usr/bin:/bin" \
  NODE_EXTRA_CA_CERTS="$NODE_EXTRA_CA_CERTS" npm_config_registry="$(npm config get registry)" \
  MESOZOO_NATS=nats://127.0.0.1:${4222 + offset} sh -ec "$0"`;
  const { stdout } = await promisify(execFile)('sh', ['-ec', script, asAccount], {
    cwd: directory,
  }).catch((error: { stdout: string }) => expect.fail(error.stdout));
  return stdout;
}

test(
  'the package runs a task, also if npm runs no scripts',
  async () => {
    const output = await installAndRun(
      `cp "${await packCheckout()}" mesozoo.tgz`,
      'npm install --global --prefix ~ --ignore-scripts --no-audit ./mesozoo.tgz',
    );
    expect(output).toContain(`task of ${UID}`);
  },
  TIMEOUT_MS,
);

test(
  'an installation from a git URL runs a task, and says so if it was not built',
  async () => {
    const output = await installAndRun(
      `mkdir source
git -C "${root}" ls-files -z --cached --others --exclude-standard |
  tar -cC "${root}" --null --ignore-failed-read -T - | tar -xC source
git -C source init -q; git -C source add -A
git -C source -c user.name=test -c user.email=test@example.org commit -qm source`,
      `echo {} > package.json; npm install --no-audit "git+file://$HOME/source"
mv node_modules/mesozoo/dist .; mesozoo --version || true; mv dist node_modules/mesozoo`,
    );
    expect(output).toMatch(/mesozoo was not built.*--ignore-scripts=false/);
    expect(output).toContain(`task of ${UID}`);
  },
  TIMEOUT_MS,
);
