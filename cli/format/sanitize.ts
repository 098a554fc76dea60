/**
 * Makes untrusted text (names, hostnames, messages of tasks and frameworks) safe to print on one
 * line. Replaces every character that could move the cursor, change colours or reverse the writing
 * direction. The length stays the same.
 */
export function sanitize(text: string): string {
  return text
    .replace(/[\t\n\r\u2028\u2029]/gu, ' ')
    .replace(/[\p{Cc}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu, '\ufffd');
}
