/** No file of a cluster has the value of a variable, however it was given. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { connect } from 'nats';
import { expect, onTestFinished, test } from 'vitest';
import { openShell } from '../shell.ts';
import { CANARY, CHECK, findFilesWith } from './canary.ts';

const UP =
  'MESOZOO_ENDED_TASKS_IN_TREE=1 mesozoo up --detach --no-example --no-link --masters 1 --coords 1 --anonymous on';
const PATIENT = { timeout: 120_000, interval: 1000 };

/** Returns a URI that can be fetched only with its password. */
async function serveProtectedFile(): Promise<string> {
  const server = createServer(({ headers }, response) => {
    response.statusCode = headers.authorization === `Basic ${btoa(`ada:${CANARY}`)}` ? 200 : 401;
    response.end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://ada:${CANARY}@127.0.0.1:${(server.address() as AddressInfo).port}/file`;
}

test('variables and the passwords of URIs reach tasks, and no file or backup', async () => {
  const { run, directory, natsUrl } = await openShell();
  const uri = await serveProtectedFile();
  const task = { command: CHECK, env: { WORD: CANARY }, resources: { cpus: 0.1 } };
  const env = { ...task.env, OTHER: `\${{ var.OTHER }}` };
  const web = { ...task, env, command: `${CHECK} && exec sleep 1000`, uris: [uri] };
  const files = {
    'job.json': JSON.stringify({ tasks: [{ ...task, name: 'job', array: { indices: '1-2' } }] }),
    'web.json': JSON.stringify({ name: 'shop', variables: { OTHER: null }, services: { web } }),
    'web.env': `OTHER=${CANARY}-file`,
    passphrase: 'a long passphrase',
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  const options = `--cpus 0.1 -e WORD=${CANARY} --uri ${uri}`;
  await run(UP);

  const client = await connect({ servers: natsUrl });
  client.publish('mz.task.submit', JSON.stringify({ ...task, name: 'published' }));
  await client.drain();
  await run(`set -e
    mesozoo submit --name option ${options} -- '${CHECK}'
    WORD=${CANARY} mesozoo submit --name shell --cpus 0.1 -- '${CHECK}'
    mesozoo submit -f job.json
    mesozoo submit -d --hold --name held ${options} -- '${CHECK}'
    mesozoo cron add @yearly --name yearly ${options} -- '${CHECK}'
    mesozoo service apply web.json --var OTHER=${CANARY}-option
    mesozoo service apply web.json --env-file web.env
    mesozoo wait published`);
  const findInCluster = (text: string) => findFilesWith(join(directory, '.mesozoo'), text);
  // The search does see what is stored: the commands are not encrypted.
  await expect.poll(() => findInCluster('4710+1').join(), PATIENT).toMatch(/history/);
  expect(findInCluster('4710+1').join()).toMatch(/(?=.*coord-1)(?=.*attempts\.journal)/);
  expect(findInCluster(CANARY)).toEqual([]);

  await run(`set -e
    mesozoo down
    ${UP}
    mesozoo release held
    mesozoo cron run yearly
    mesozoo retry option
    mesozoo wait held yearly option
    mesozoo backup save .mesozoo/backup --passphrase-file passphrase`);
  const shown = await run(`set -e
    mesozoo ps --all --json; mesozoo cron ls --json; mesozoo service status shop-web --json`);
  expect(shown).toContain(`"WORD": "${CANARY}"`);
  expect(shown).toContain('ada:***@');
  expect(shown).not.toContain(`ada:${CANARY}`);
  await run('mesozoo down');
  expect(findInCluster('4710+1')).toContain('backup');
  expect(findInCluster(CANARY)).toEqual([]);
}, 600_000);
