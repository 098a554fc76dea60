/**
 * Interprets a terminal's escape sequences: bold and the text's colour are kept, all others are
 * dropped. Of a line that carriage returns overwrite, such as a progress bar, the last version stays.
 */

// biome-ignore-start lint/suspicious/noControlCharactersInRegex: the patterns match escape sequences
const ESCAPES = /\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b\n]*(\x07|\x1b\\)|[ -/]*[0-~])/g;
/** "Select graphic rendition" of ECMA-48. */
const STYLES = /\x1b\[([\d;:]*)m/g;
// biome-ignore-end lint/suspicious/noControlCharactersInRegex: see above

interface Style {
  isBold: boolean;
  /** 1 to 6, from red to cyan. Black and white are 0, the theme's colour, so that both can be read. */
  colour: number;
}

/** Returns the text without any escape sequence. */
export function renderTerminalText(text: string): string {
  return keepLastVersions(text).replace(ESCAPES, '');
}

/** Splits the text into runs, each with its CSS classes. */
export function splitByStyle(whole: string): { classes: string; text: string }[] {
  const style: Style = { isBold: false, colour: 0 };
  return keepLastVersions(whole)
    .split(STYLES)
    .flatMap((part, at) => {
      if (at % 2 === 1) applyCodes(style, part);
      const text = at % 2 === 0 && part.replace(ESCAPES, '');
      const classes = [style.isBold && 'bold', style.colour && `ansi-${style.colour}`];
      return text ? { classes: classes.filter(Boolean).join(' '), text } : [];
    });
}

/** Returns the escape sequence that sets the style in which the text ends. */
export function carryStyle(text: string): string {
  const style: Style = { isBold: false, colour: 0 };
  for (const [, codes] of text.matchAll(STYLES)) applyCodes(style, codes!);
  return style.isBold || style.colour ? `\x1b[${Number(style.isBold)};3${style.colour}m` : '';
}

function keepLastVersions(text: string): string {
  if (!text.includes('\r')) return text;
  const keepLast = (line: string) => {
    const parts = line.split('\r');
    const last = parts.findLastIndex((part) => part.replace(ESCAPES, '') !== '');
    // The styles of an overwritten version still apply to what follows.
    return parts.map((part, at) => (at === last ? part : part.match(STYLES)?.join(''))).join('');
  };
  return text.split('\n').map(keepLast).join('\n');
}

function applyCodes(style: Style, text: string): void {
  // With colons, a colour may have an empty colour space: `38:2::R:G:B`.
  const codes = text.replace('::', ':').split(/[;:]/).map(Number);
  while (codes.length > 0) {
    const code = codes.shift()!;
    if (code === 0 || code === 1 || code === 22) style.isBold = code === 1;
    if (code === 0 || code === 39) style.colour = 0;
    if ((code >= 30 && code <= 37) || (code >= 90 && code <= 97)) style.colour = (code % 10) % 7;
    // The colours of the background and of underlines are read only to skip their values.
    if (code !== 38 && code !== 48 && code !== 58) continue;
    const colour = toBasicColour(codes.splice(0, codes[0] === 5 ? 2 : 4));
    if (code === 38) style.colour = colour % 7;
  }
}

/** Returns the nearest of the 8 basic colours, for `5;INDEX` or `2;R;G;B`. */
function toBasicColour([mode, ...values]: readonly number[]): number {
  const [index = 0] = values;
  if (mode === 5 && index < 16) return index % 8;
  if (mode === 5 && index >= 232) return 0;
  const rgb = mode === 5 ? [36, 6, 1].map((unit) => Math.floor((index - 16) / unit) % 6) : values;
  const middle = (Math.min(...rgb) + Math.max(...rgb)) / 2;
  return rgb.reduce((bits, value, at) => bits | (Number(value > middle) << at), 0);
}
