/** Opens the inspector in a browser, fed by a fake cluster. */
import type { Browser, Page } from 'puppeteer-core';
import type { LiveItem, ServerMessage } from '../model/inspector-protocol.ts';
import { FakeCluster } from './fake-cluster.ts';
import { type PageServer, startPageServer } from './page-server.ts';

export interface OpenedPage {
  readonly page: Page;
  readonly server: PageServer;
  readonly cluster: FakeCluster;
  /** Errors and warnings that the page logged. Expected to be empty. */
  readonly errors: readonly string[];
  reload(): Promise<void>;
  /** The watch lists that the page has sent. */
  readonly watches: readonly (readonly string[])[];
  close(): Promise<void>;
}

export interface PageSettings {
  readonly hash?: string;
  readonly width?: number;
  readonly height?: number;
  readonly colors?: 'light' | 'dark';
  /** Sets up the cluster before the page opens. */
  readonly past?: (cluster: FakeCluster) => void;
}

/**
 * Chromium aborts loading when a network interface appears or disappears, as those of containers
 * do.
 */
const networkChanged = 'net::ERR_NETWORK_CHANGED';
const loadTimeoutMs = 8000;
const loadAttemptsMax = 8;
/**
 * Evaluated in the browser: true once the modules and the worker script, which is requested last,
 * have loaded.
 */
const isInspectorLoaded = `document.querySelector('.page') !== null && performance.getEntriesByType('resource')
  .some((each) => each.name.endsWith('/elk-worker.min.js') && each.responseStatus === 200)`;

export async function openPage(browser: Browser, settings: PageSettings = {}): Promise<OpenedPage> {
  const past: LiveItem[] = [];
  const watches: (readonly string[])[] = [];
  const handshake = (): readonly ServerMessage[] => [
    { hello: { cluster: 'mz', version: '0.1.0', nowMs: Date.now() } },
    past,
  ];
  const server = await startPageServer({
    handshake,
    onWatch: (sessionIds) => {
      watches.push(sessionIds);
      cluster.watch(sessionIds);
    },
  });
  const cluster = new FakeCluster((items) => {
    past.push(...items);
    server.send(items);
  });
  settings.past?.(cluster);
  const page = await browser.newPage();
  const errors: string[] = [];
  page.on('pageerror', (error) => errors.push(String(error)));
  page.on('console', (message) => {
    const isFromPage = !message.text().includes(networkChanged);
    if (isFromPage && (message.type() === 'error' || message.type() === 'warn'))
      errors.push(message.text());
  });
  await page.setViewport({ width: settings.width ?? 1440, height: settings.height ?? 900 });
  await page.emulateMediaFeatures([
    { name: 'prefers-color-scheme', value: settings.colors ?? 'light' },
  ]);
  // A background tab gets no animation frames.
  await page.bringToFront();
  await load(page, () => page.goto(`${server.url}${settings.hash ?? ''}`));
  return {
    page,
    server,
    cluster,
    errors,
    watches,
    reload: () => load(page, () => page.reload()),
    async close() {
      await page.close();
      await server.stop();
    },
  };
}

/** Navigates, and retries until the page has loaded completely. */
export async function load(
  page: Page,
  arrive: () => Promise<unknown>,
  condition = isInspectorLoaded,
): Promise<void> {
  for (let attempt = 0; attempt < loadAttemptsMax; attempt += 1) {
    await arrive().catch((error: Error) => {
      if (!error.message.includes(networkChanged)) throw error;
    });
    const deadlineAt = Date.now() + loadTimeoutMs;
    while (Date.now() < deadlineAt) {
      if (await page.evaluate(condition)) return;
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }
  throw new Error(`the page did not load in ${loadAttemptsMax} attempts`);
}
