/** Checks the WCAG contrast (1.4.3, 1.4.11) of every colour on every background, in both themes. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

const css = readFileSync(new URL('tokens.css', import.meta.url), 'utf8');
const grounds = ['ground', 'surface', 'raised', 'hover', 'accent-soft', 'warn-soft', 'bad-soft'];
const texts = ['text', 'text-dim', 'text-faint', 'accent', 'good', 'busy', 'warn', 'bad'];

function getLuminance(name: string, theme: 'light' | 'dark'): number {
  const [, light, dark] = new RegExp(`--${name}: light-dark\\(#(\\w+), #(\\w+)\\)`).exec(css)!;
  const [red, green, blue] = [...Buffer.from({ light, dark }[theme]!, 'hex')]
    .map((byte) => byte / 255)
    .map((part) => (part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4));
  return 0.2126 * red! + 0.7152 * green! + 0.0722 * blue!;
}

test.each(['light', 'dark'] as const)(
  'all colours have enough contrast in the %s theme',
  (theme) => {
    const pairs = [
      ...grounds.flatMap((ground) => texts.map((text) => [text, ground, 4.5] as const)),
      ...([
        ['on-accent', 'accent', 4.5],
        ['edge', 'surface', 3],
        ['edge', 'ground', 3],
      ] as const),
    ];
    const missed = pairs.filter(([ink, ground, least]) => {
      const [a, b] = [getLuminance(ink, theme) + 0.05, getLuminance(ground, theme) + 0.05];
      return Math.max(a / b, b / a) < least;
    });
    expect(missed).toEqual([]);
  },
);
