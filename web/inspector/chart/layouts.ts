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

const layouts = new Map<string, Signal<Layout>>();

export function getLayout(definition: string): Signal<Layout> {
  let layout = layouts.get(definition);
  if (layout === undefined) {
    layout = signal<Layout>({ state: 'working' });
    layouts.set(definition, layout);
    void computeLayout(definition, layout);
  }
  return layout;
}

async function computeLayout(definition: string, layout: Signal<Layout>): Promise<void> {
  try {
    for await (const layouts of layOut(definition, getElk(), measureText))
      layout.value = { state: 'ready', layouts };
  } catch (error) {
    layout.value = {
      state: 'failed',
      reason: error instanceof Error ? error.message : String(error),
    };
  }
}

/** Started ahead of the first chart, because starting takes as long as a layout. */
let started: ELK | undefined;
export function getElk(): ELK {
  started ??= new ElkModule.default({ workerFactory: startWorker });
  return started;
}

/**
 * A worker that fails to load never replies. Pending layouts are then failed, and the next chart
 * starts a new worker.
 */
function startWorker(): Worker {
  const worker = new Worker('./elk-worker.min.js');
  worker.addEventListener('error', () => {
    started = undefined;
    for (const [definition, layout] of layouts) {
      if (layout.value.state !== 'working') continue;
      layouts.delete(definition);
      layout.value = {
        state: 'failed',
        reason: 'the layout engine failed to load. Reload the page.',
      };
    }
  });
  return worker;
}

let canvas: CanvasRenderingContext2D | null | undefined;
function measureText(text: string, font: TextFont): number {
  canvas ??= document.createElement('canvas').getContext('2d');
  if (canvas === null) throw new Error('This browser cannot measure text.');
  const { sizePx, weight } = fonts[font];
  canvas.font = `${weight} ${sizePx}px ${getComputedStyle(document.body).fontFamily}`;
  return canvas.measureText(text).width;
}
