/**
 * Caches chart layouts by machine definition, so that actors of one kind share them. ELK runs in a
 * web worker.
 */
import { type Signal, signal } from '@preact/signals';
import ElkModule, { type ELK } from 'elkjs/lib/elk-api.js';
import { type Layouts, layOut } from '../../chart/layout.ts';
import { fonts, type TextFont } from '../../chart/sizes.ts';

export type Layout =
  | { readonly state: 'working' }
  | { readonly state: 'ready'; readonly layouts: Layouts }
  | { readonly state: 'failed'; readonly reason: string };

/** Relative to the inspector's page. */
const WORKER_URL = './elk-worker.min.js';
/** A user's machine may take ELK hours, during which it would lay out no other. */
const TIMEOUT_MS = 60_000;

const layouts = new Map<string, Signal<Layout>>();

export function getLayout(definition: string, workerUrl = WORKER_URL): Signal<Layout> {
  let layout = layouts.get(definition);
  if (layout === undefined) {
    layout = signal<Layout>({ state: 'working' });
    layouts.set(definition, layout);
    void computeLayout(definition, layout, getElk(workerUrl));
  }
  return layout;
}

async function computeLayout(definition: string, layout: Signal<Layout>, elk: ELK): Promise<void> {
  const timer = setTimeout(() => {
    if (started !== elk) return;
    elk.terminateWorker();
    failPending('its layout takes more than a minute.');
  }, TIMEOUT_MS);
  try {
    for await (const layouts of layOut(definition, elk, measureText))
      layout.value = { state: 'ready', layouts };
  } catch (error) {
    layout.value = {
      state: 'failed',
      reason: error instanceof Error ? error.message : String(error),
    };
  }
  clearTimeout(timer);
}

/** Started ahead of the first chart, because starting takes as long as a layout. */
let started: ELK | undefined;
export function getElk(workerUrl = WORKER_URL): ELK {
  started ??= new ElkModule.default({ workerFactory: () => startWorker(workerUrl) });
  return started;
}

function startWorker(url: string): Worker {
  const worker = new Worker(url);
  worker.addEventListener('error', () =>
    failPending('the layout engine failed to load. Reload the page.'),
  );
  return worker;
}

/** For a worker that will never reply. The next chart starts a new one. */
function failPending(reason: string): void {
  started = undefined;
  for (const [definition, layout] of layouts) {
    if (layout.value.state !== 'working') continue;
    layouts.delete(definition);
    layout.value = { state: 'failed', reason };
  }
}

let canvas: CanvasRenderingContext2D | null | undefined;
function measureText(text: string, font: TextFont): number {
  canvas ??= document.createElement('canvas').getContext('2d');
  if (canvas === null) throw new Error('This browser cannot measure text.');
  const { sizePx, weight } = fonts[font];
  canvas.font = `${weight} ${sizePx}px ${getComputedStyle(document.body).fontFamily}`;
  return canvas.measureText(text).width;
}
