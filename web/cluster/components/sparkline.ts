import type { VNode } from 'preact';
import { html } from '../../ui/html.ts';

const WIDTH = 120;
const HEIGHT = 26;

export interface SparklineProps {
  /** Oldest first; null is a gap. */
  readonly values: readonly (number | null | undefined)[];
  /** The upper end of the scale. Defaults to the largest value. */
  readonly top?: number;
  /** The name of the series, and the formatter of its values. */
  readonly label: string;
  readonly format: (value: number) => string;
}

/** A sparkline with one column per minute of the last hour. The scale starts at 0. */
export function Sparkline({ values, top, label, format }: SparklineProps): VNode {
  const known = values.filter((value) => typeof value === 'number');
  const most = Math.max(0, ...known);
  const step = WIDTH / values.length;
  const toHeight = (value: number) => Math.min(1, value / (top ?? (most || 1))) * (HEIGHT - 2) + 1;
  const segments = values.map((value, at) => {
    if (typeof value !== 'number') return { area: '', line: '' };
    const [x, y] = [at * step, HEIGHT - toHeight(value)];
    const isJoined = typeof values[at - 1] === 'number';
    return {
      area: `M${x} ${HEIGHT}V${y}h${step}V${HEIGHT}z`,
      line: `${isJoined ? 'L' : 'M'}${x} ${y}h${step}`,
    };
  });
  const range = known.length === 0 ? 'no data' : `${format(Math.min(...known))} to ${format(most)}`;
  const text = `${label} in the last hour: ${range}`;
  return html`<svg class="sparkline" viewBox=${`0 0 ${WIDTH} ${HEIGHT}`} preserveAspectRatio="none" role="img" aria-label=${text}>
    <title>${text}</title>
    <path class="area" d=${segments.map(({ area }) => area).join('')} />
    <path d=${segments.map(({ line }) => line).join('')} />
  </svg>`;
}
