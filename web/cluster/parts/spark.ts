import type { VNode } from 'preact';
import { html } from '../../view/html.ts';

const WIDTH = 120;
const HEIGHT = 26;

export interface SparkProps {
  /** The oldest first; null is a gap. */
  readonly values: readonly (number | null | undefined)[];
  /** The top of it; without it the greatest value. */
  readonly top?: number;
  /** What it shows, and how one value reads. */
  readonly label: string;
  readonly words: (value: number) => string;
}

/** A column for each minute of the last hour, from 0 up. */
export function Spark({ values, top, label, words }: SparkProps): VNode {
  const known = values.filter((value) => typeof value === 'number');
  const most = Math.max(0, ...known);
  const step = WIDTH / values.length;
  const heightOf = (value: number) => Math.min(1, value / (top ?? (most || 1))) * (HEIGHT - 2) + 1;
  const stairs = values.map((value, at) => {
    if (typeof value !== 'number') return { area: '', line: '' };
    const [x, y] = [at * step, HEIGHT - heightOf(value)];
    const isJoined = typeof values[at - 1] === 'number';
    return {
      area: `M${x} ${HEIGHT}V${y}h${step}V${HEIGHT}z`,
      line: `${isJoined ? 'L' : 'M'}${x} ${y}h${step}`,
    };
  });
  const range = known.length === 0 ? 'nothing' : `${words(Math.min(...known))} to ${words(most)}`;
  const text = `${label} in the last hour: ${range}`;
  return html`<svg class="spark" viewBox=${`0 0 ${WIDTH} ${HEIGHT}`} preserveAspectRatio="none" role="img" aria-label=${text}>
    <title>${text}</title>
    <path class="area" d=${stairs.map(({ area }) => area).join('')} />
    <path d=${stairs.map(({ line }) => line).join('')} />
  </svg>`;
}
