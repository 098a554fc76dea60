/**
 * The frame in which the page shows HTML that a task has made. Reports need their inline styles and scripts, which the
 * page's own policy forbids, and `srcdoc` would inherit it. This document has no origin, and may load and send nothing.
 */
import type { HttpAnswer } from '../../actors/ports/actor.ts';

const policy = [
  'sandbox allow-scripts',
  "default-src 'none'",
  "script-src 'unsafe-inline' 'unsafe-eval'",
  "style-src 'unsafe-inline'",
  'img-src data: blob:',
  'font-src data:',
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'self'",
];

export const sandboxAnswer: HttpAnswer = {
  status: 200,
  contentType: 'text/html; charset=utf-8',
  headers: { 'content-security-policy': policy.join('; '), 'referrer-policy': 'no-referrer' },
  body: `<!doctype html><title>A file of a task</title><script>
    onmessage = ({ source, data }) => {
      if (source !== parent || parent === window) return;
      document.open();
      document.write(data);
      document.close();
    };
  </script>`,
};
