/**
 * Keeps control characters in other people's text away from the terminal. All text that a command
 * writes passes through `escapeControls`; bytes, such as a task's output, do not.
 */
import { styleText } from 'node:util';

/** The characters that could move the cursor, change colours or reverse the writing direction. */
const CONTROL = /[^\P{Cc}\t\n]|[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu;
/** Follows each control character that is intended. It is never printed, so no text can imitate it. */
const INTENDED = `<${Math.random().toString(36).slice(2)}>`;
const MARKED_CONTROL = new RegExp(`(${CONTROL.source})(${INTENDED})?`, 'gu');

/**
 * Writes control characters other than tab and newline as `\u001b`, unless `keepControls` has marked
 * them. In JSON, that is the same value.
 */
export function escapeControls(text: string): string {
  return text.replace(MARKED_CONTROL, (_, control: string, mark?: string) =>
    mark ? control : `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** Marks text that must be written unchanged: our own sequences, or content that the user asked for. */
export function keepControls(text: string): string {
  return text.replace(CONTROL, `$&${INTENDED}`);
}

/** Adds a colour or style that `escapeControls` keeps, without trusting the text inside. */
export function applyStyle(style: Parameters<typeof styleText>[0], text: string): string {
  const [open, close] = keepControls(styleText(style, ' ', { validateStream: false })).split(' ');
  return `${open}${text}${close}`;
}

/** Makes text fit one line or cell. The length stays the same, so that columns stay aligned. */
export function sanitize(text: string): string {
  return text.replace(/[\t\n\r\u2028\u2029]/gu, ' ').replace(CONTROL, '\ufffd');
}
