/** Opens the inspector in a browser, fed by a fake cluster. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Browser, HTTPRequest, Page } from 'puppeteer-core';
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
const loadTimeoutMs = 60_000;
const workerScript = '/elk-worker.min.js';
/**
 * Evaluated in the browser: true once the modules and the worker script, which is requested last,
 * have loaded.
 */
const isInspectorLoaded = `document.querySelector('.page') !== null && performance.getEntriesByType('resource')
  .some((each) => each.name.endsWith('${workerScript}') && each.responseStatus === 200)`;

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
  await load(page, `${server.url}${settings.hash ?? ''}`);
  return {
    page,
    server,
    cluster,
    errors,
    watches,
    reload: () => load(page, page.url()),
    async close() {
      await page.close();
      await server.stop();
    },
  };
}

/**
 * Opens `url` in a new page, or reloads a page that shows it, and waits until `condition` holds in
 * the browser. Only an aborted request causes another attempt: on a busy host, a reload after a
 * fixed time would interrupt every attempt before its charts are laid out.
 */
export async function load(page: Page, url: string, condition = isInspectorLoaded): Promise<void> {
  // Navigating to the current URL with a hash would not reload it.
  const navigate = () => (page.url() === 'about:blank' ? page.goto(url) : page.reload());
  let mustNavigate = true;
  /** Of the current attempt, because a reload aborts the request of the previous one. */
  let workerRequest: HTTPRequest | undefined;
  const onRequest = (request: HTTPRequest) => {
    if (request.url().endsWith(workerScript)) workerRequest = request;
  };
  // Chromium reports a worker's failed script as merely aborted, whatever the cause.
  const onRequestFailed = (request: HTTPRequest) => {
    mustNavigate ||= request === workerRequest || request.failure()?.errorText === networkChanged;
  };
  page.on('request', onRequest).on('requestfailed', onRequestFailed);
  try {
    for (const deadlineAt = Date.now() + loadTimeoutMs; Date.now() < deadlineAt; await sleep(50)) {
      if (mustNavigate) {
        mustNavigate = false;
        workerRequest = undefined;
        await navigate().catch((error: Error) => {
          if (!error.message.includes(networkChanged)) throw error;
          mustNavigate = true;
        });
      }
      if (!mustNavigate && (await page.evaluate(condition))) return;
    }
  } finally {
    page.off('request', onRequest).off('requestfailed', onRequestFailed);
  }
  const shown = await page.evaluate('document.body?.innerText');
  throw new Error(`${url} did not load within ${loadTimeoutMs} ms. It shows:\n${shown}`);
}
