/**
 * `npm run site`: checks the links of the real documents, and builds the site of a small repository.
 * MESOZOO_TEST_LONG=1 builds the real site too, as the workflow does, and checks when it is rebuilt.
 */
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { isLong } from '../long-form.ts';
import { launchBrowser } from '../support/browser.ts';

const TIMEOUT_MS = 600_000;
const root = resolve(import.meta.dirname, '../..');

const FILES = {
  '.gitignore': 'secret\n',
  secret: 'hidden',
  'SECURITY.md': '# Security\n',
  '.ci/run': 'echo {{.ID}} ``` </div>\n',
  'docs/README.md': `# Index
## Learn
[a guide](guide.md#120-a-tasks---gpus_max-1), [design](design/README.md), [gaps](../SECURITY.md)`,
  'docs/design/README.md': '# Backfill\n\nBackfill, and why.\n',
  'docs/guide.md': `# Guide
<!-- A comment. -->

Write {{ 1 + 1 }}, \`{{.ID}}\`, <NAME> or a:100:b for backfill {x}

## 1.2.0: a task's \`--gpus_max\`
## 1.2.0: a task's \`--gpus_max\`
[scripts](../.ci/)
~~~mermaid
flowchart LR
  master --> agent
~~~`,
};

function createRepository(files: Readonly<Record<string, string>>): string {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-site-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const filter = (path: string) => !/\/site\/(node_modules|dist|pages)$/.test(path);
  cpSync(join(root, 'docs/site'), join(directory, 'docs/site'), { recursive: true, filter });
  symlinkSync(join(root, 'docs/site/node_modules'), join(directory, 'docs/site/node_modules'));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
  execFileSync('git', ['init', '--quiet'], { cwd: directory });
  return directory;
}

function runSite(cwd: string, ...args: string[]) {
  return new Promise<{ isSuccess: boolean; stdout: string; stderr: string }>((done) =>
    execFile(process.execPath, ['docs/site/main.mjs', ...args], { cwd }, (error, stdout, stderr) =>
      done({ isSuccess: error === null, stdout, stderr }),
    ),
  );
}

/** Resolves with the site's address. */
async function serveSite(cwd: string): Promise<string> {
  const child = spawn(process.execPath, ['docs/site/main.mjs', '--serve'], { cwd });
  const errors = child.stderr.toArray();
  const exited = once(child, 'exit');
  onTestFinished(async () => {
    child.kill();
    await exited;
  });
  for await (const line of createInterface(child.stdout)) {
    const address = /http:\/\/127\.0\.0\.1:\d+/.exec(line);
    if (address) return address[0];
  }
  throw new Error(`the site was not served:\n${(await errors).join('')}`);
}

let check: Awaited<ReturnType<typeof runSite>>;
// This also installs VitePress for the other tests.
beforeAll(async () => {
  check = await (isLong ? runSite(root) : runSite(root, '--check'));
}, TIMEOUT_MS);

test('the documents have no broken link', () => {
  expect(check.isSuccess, check.stderr).toBe(true);
});

test('every kind of broken link fails the build', { timeout: TIMEOUT_MS }, async () => {
  const targets = ['gone.md', '#gone', 'guide.md#gone', '../gone.ts', '../secret', '../../etc/'];
  const { isSuccess, stderr } = await runSite(
    createRepository({
      ...FILES,
      'docs/new.md': targets.map((target) => `- [text](${target})`).join('\n'),
      'SECURITY.md': '![picture](gone.png)',
    }),
  );
  expect(isSuccess).toBe(false);
  expect(stderr.match(/^.*broken link [^:]+/gm)).toEqual([
    ...targets.map((target, index) => `docs/new.md:${index + 1}: broken link ${target}`),
    'SECURITY.md:1: broken link gone.png',
  ]);
  expect(stderr).toContain('docs/new.md: not in the index');
});

test('a browser shows text, diagrams, sources and search results', {
  timeout: 2 * TIMEOUT_MS,
}, async () => {
  const repository = createRepository(FILES);
  const address = await serveSite(repository);
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000);
  const readTexts = async (selector: string) => {
    await page.waitForSelector(selector);
    return page.$$eval(selector, (all) => all.map((each) => each.textContent.trim()));
  };

  await page.goto(`${address}/guide.html`);
  expect(await readTexts('.diagram svg .node')).toEqual(['master', 'agent']);
  expect(await readTexts('.VPSidebar .text')).toEqual(['Learn', 'Guide', 'Backfill', 'Security']);
  const [paragraph] = await readTexts('main p');
  expect(paragraph).toBe('Write {{ 1 + 1 }}, {{.ID}}, <NAME> or a:100:b for backfill {x}');

  await page.locator('main a[href$="ci.html"]').click();
  await page.locator('main a[href$="run.html"]').click();
  expect(await readTexts('main pre')).toEqual([FILES['.ci/run'].trim()]);

  await page.locator('#local-search button').click();
  await page.locator('#localsearch-input').fill('backfill');
  await expect.poll(() => readTexts('.result .titles .text')).toEqual(['Guide', 'Backfill']);

  if (!isLong) return;
  expect((await runSite(repository)).stdout).toMatch(/^Checked.*\nThe site is in/);
  writeFileSync(join(repository, 'SECURITY.md'), '# Threats\n');
  await runSite(repository);
  expect(await (await fetch(`${address}/guide.html`)).text()).toContain('Threats');
});
