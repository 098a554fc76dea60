/**
 * The main loop of `mesozoo top`: sample, draw, sleep. Keys, resizes and signals interrupt the
 * sleep.
 */
import { type Context, type Terminal, waitForInterrupt } from '../core/context.ts';
import { exitCodes, signalToExitCode } from '../core/exit-codes.ts';
import { type Model, renderFrame } from './frame.ts';
import { RateTracker } from './rates.ts';
import { readSample, type Sample, type TaskQuery } from './sample.ts';
import { Screen } from './screen.ts';
import { applyKey, type View } from './view.ts';

/** Samples the cluster, and keeps the state that spans samples. */
export class Sampler {
  private readonly context: Context;
  private readonly rates = new RateTracker();
  private lastGoodSample: Sample | undefined;
  private unavailableSinceMs: number | undefined;
  private latest: Pick<Model, 'sample' | 'rates'> | undefined;

  constructor(context: Context) {
    this.context = context;
  }

  async takeSample(query: TaskQuery): Promise<Sample> {
    const sample = await readSample(this.context.connection, query);
    if (sample.state === undefined) this.unavailableSinceMs ??= sample.atMs;
    else {
      this.unavailableSinceMs = undefined;
      this.lastGoodSample = sample;
    }
    this.latest = { sample, rates: this.rates.add(sample) };
    return sample;
  }

  /** Returns undefined before the first sample. */
  getModel(view: View): Model | undefined {
    if (this.latest === undefined) return undefined;
    const { cluster } = this.context.connection;
    return {
      ...this.latest,
      cluster,
      lastGoodSample: this.lastGoodSample,
      unavailableSinceMs: this.unavailableSinceMs,
      view,
    };
  }
}

/** Runs until a key or signal ends it, and resolves with the exit code. */
export async function runLive(context: Context, terminal: Terminal, first: View): Promise<number> {
  const sampler = new Sampler(context);
  const screen = new Screen(context.stdout, terminal);
  const { clock } = context.connection.ports;
  let view = first;
  let wake: () => void = () => undefined;
  let ended: number | undefined;
  /** A key press requires a new sample, possibly while one is being read. */
  let needsSample = false;
  const end = (exitCode: number) => {
    ended ??= exitCode;
    wake();
  };
  const draw = () => {
    const model = sampler.getModel(view);
    if (model !== undefined) screen.draw(renderFrame(model, terminal.size(), context.coloured));
  };
  const keys = terminal.onKey((key) => {
    const after = applyKey(view, key);
    if (after === undefined) return end(exitCodes.ok);
    const changesQuery = (['tasks', 'taskOrder', 'paused'] as const).some(
      (each) => after[each] !== view[each],
    );
    view = after;
    draw();
    if (!changesQuery) return;
    needsSample = true;
    wake();
  });
  const resizes = terminal.onResize(() => {
    screen.clear();
    draw();
  });
  void waitForInterrupt(context).then((signal) => end(signalToExitCode(signal)));
  try {
    while (ended === undefined) {
      const startedMs = clock.monotonicMs();
      needsSample = false;
      if (!view.paused) {
        const { tasks: filter, taskOrder: order } = view;
        await sampler.takeSample({ filter, order, limit: terminal.size().rows });
        if (ended !== undefined) break;
        draw();
      }
      const restMs = view.intervalSeconds * 1000 - (clock.monotonicMs() - startedMs);
      await new Promise<void>((resolve) => {
        const timer = clock.after(Math.max(0, restMs), resolve);
        wake = () => {
          timer.cancel();
          resolve();
        };
        if (ended !== undefined || needsSample) wake();
      });
    }
    return ended;
  } finally {
    keys.stop();
    resizes.stop();
    screen.close();
  }
}
