/**
 * The iframe document in which the web UI shows HTML written by a task. Reports need inline styles
 * and scripts, which the web UI's Content-Security-Policy forbids and `srcdoc` would inherit. This
 * document has an opaque origin and no network access.
 */
import type { HttpResponse } from '../../actors/ports/actor.ts';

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

export const sandboxResponse: HttpResponse = {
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
