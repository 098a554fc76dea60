/** The cluster's page in a browser, used as a person would: by what can be read on it. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Browser, ElementHandle, Page } from 'puppeteer-core';
import { load, type PageSettings } from './page.ts';

export interface ClusterPage {
  readonly page: Page;
  /** What it has thrown, and what its policy has refused: to be empty. */
  readonly errors: readonly string[];
  reload(): Promise<void>;
  /** Waits until it stands there, within `selector` if that is given. */
  see(text: string, selector?: string): Promise<void>;
  /** Waits for the button or link with just this text to be on, and clicks it. */
  press(label: string): Promise<void>;
  /** Waits for the field, and types this in the place of what it holds. */
  fill(selector: string, text: string): Promise<void>;
  /** What axe finds against WCAG 2.2 AA, and whether the page is wider than its window: to be empty. */
  violations(): Promise<readonly string[]>;
  close(): Promise<void>;
}

/** Runs in the page: it is there, and so are the statecharts where it shows one. */
const isWhole = `document.querySelector('.top') !== null && (!location.hash.startsWith('#/charts?') ||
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
  const reload = () => load(page, () => page.reload(), isWhole);
  // To its own address with a "#" a browser goes without loading anything.
  await load(page, () => (page.url() === 'about:blank' ? page.goto(url) : page.reload()), isWhole);
  const missing = (what: string) => async (cause: unknown) => {
    const shown = await page.evaluate('document.body.innerText');
    throw new Error(`the page has no "${what}":\n${shown}\n${errors.join('\n')}`, { cause });
  };
  return {
    page,
    errors,
    reload,
    async see(text, selector = 'body') {
      const isThere = `[...document.querySelectorAll(${JSON.stringify(selector)})]
        .some((each) => each.innerText.replace(/\\s+/g, ' ').includes(${JSON.stringify(text)}))`;
      await page.waitForFunction(isThere, waiting).catch(missing(text));
    },
    async press(label) {
      const find = `[...document.querySelectorAll('a, button')].find((each) =>
        each.innerText.replace(/\\s+/g, ' ').trim() === ${JSON.stringify(label)} && each.ariaDisabled !== 'true')`;
      const found = await page.waitForFunction(find, waiting).catch(missing(label));
      await (found.asElement() as ElementHandle).click();
    },
    // Puppeteer's own empties the field without an event: a drawing in between would bring the old text back.
    async fill(selector, text) {
      await page.waitForSelector(selector, { timeout: waiting.timeout }).catch(missing(selector));
      await page.focus(selector);
      await page.evaluate('document.activeElement.select()');
      if (text === '') await page.keyboard.press('Backspace');
      else await page.keyboard.type(text);
    },
    violations: () => violationsOf(page),
    close: () => page.close(),
  };
}

export async function violationsOf(page: Page): Promise<readonly string[]> {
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
