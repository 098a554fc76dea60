/** Drives the cluster's web UI in a browser, locating elements by their visible text. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Browser, ElementHandle, Page } from 'puppeteer-core';
import { load, type PageSettings } from './page.ts';

export interface ClusterPage {
  readonly page: Page;
  /** Uncaught errors and Content-Security-Policy violations. Expected to be empty. */
  readonly errors: readonly string[];
  reload(): Promise<void>;
  /** Waits for the text to appear, within `selector` if given. */
  see(text: string, selector?: string): Promise<void>;
  /** Waits for an enabled button or link with exactly this text, and clicks it. */
  press(label: string): Promise<void>;
  /** Waits for the field, and replaces its content. */
  fill(selector: string, text: string): Promise<void>;
  /** Returns axe's WCAG 2.2 AA violations, plus any horizontal overflow. */
  violations(): Promise<readonly string[]>;
  close(): Promise<void>;
}

/** Evaluated in the browser: true once the shell, and any requested chart, has rendered. */
const isLoaded = `document.querySelector('.top') !== null && (!location.hash.startsWith('#/charts?') ||
  document.querySelector('iframe.charts')?.contentDocument?.querySelector('.state') != null)`;
const waiting = { timeout: 30_000, polling: 50 };

export async function openClusterPage(
  browser: Browser,
  url: string,
  { width = 1440, height = 900, colors = 'light' }: PageSettings = {},
): Promise<ClusterPage> {
  const page = await browser.newPage();
  const errors: string[] = [];
  page.on('pageerror', (error) => errors.push(String(error)));
  page.on('console', (message) => {
    if (message.text().includes('Content Security Policy')) errors.push(message.text());
  });
  await page.setViewport({ width, height });
  await page.emulateMediaFeatures([{ name: 'prefers-color-scheme', value: colors }]);
  await page.bringToFront();
  const reload = () => load(page, page.url(), isLoaded);
  await load(page, url, isLoaded);
  const missing = (what: string) => async (cause: unknown) => {
    const shown = await page.evaluate('document.body.innerText');
    throw new Error(`the page has no "${what}":\n${shown}\n${errors.join('\n')}`, { cause });
  };
  return {
    page,
    errors,
    reload,
    async see(text, selector = 'body') {
      const condition = `[...document.querySelectorAll(${JSON.stringify(selector)})]
        .some((each) => each.innerText.replace(/\\s+/g, ' ').includes(${JSON.stringify(text)}))`;
      await page.waitForFunction(condition, waiting).catch(missing(text));
    },
    async press(label) {
      const find = `[...document.querySelectorAll('a, button')].find((each) =>
        each.innerText?.replace(/\\s+/g, ' ').trim() === ${JSON.stringify(label)} && each.ariaDisabled !== 'true')`;
      const found = await page.waitForFunction(find, waiting).catch(missing(label));
      await (found.asElement() as ElementHandle).click();
    },
    // Puppeteer's fill clears the field without an event, so a render in between would restore the
    // old text.
    async fill(selector, text) {
      await page.waitForSelector(selector, { timeout: waiting.timeout }).catch(missing(selector));
      await page.focus(selector);
      await page.evaluate('document.activeElement.select()');
      if (text === '') await page.keyboard.press('Backspace');
      else await page.keyboard.type(text);
    },
    violations: () => listViolations(page),
    close: () => page.close(),
  };
}

export async function listViolations(page: Page): Promise<readonly string[]> {
  const axe = createRequire(import.meta.url).resolve('axe-core/axe.min.js');
  if (await page.evaluate(`typeof axe === 'undefined'`))
    await page.evaluate(readFileSync(axe, 'utf8'));
  return (await page.evaluate(findViolations)) as string[];
}

const findViolations = `axe
  .run({ runOnly: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa'], iframes: false, preload: false, resultTypes: ['violations'] })
  .then(({ violations }) => [
    ...violations.flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => id + ': ' + html + ' ' + failureSummary)),
    ...(document.documentElement.scrollWidth > innerWidth ? ['wider than its window'] : []),
  ])`;
