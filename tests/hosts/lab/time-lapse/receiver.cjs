/**
 * The chat server and the outside monitor. It appends each request for /NAME to /mnt/NAME.jsonl, and
 * refuses them while /mnt/NAME-is-away exists.
 */
const { appendFileSync, existsSync } = require('node:fs');
const { createServer } = require('node:http');
const { text } = require('node:stream/consumers');

createServer(async (request, response) => {
  // The sender's host may lose its power in the middle of a request.
  const body = await text(request).catch(() => undefined);
  if (body === undefined || existsSync(`/mnt${request.url}-is-away`)) response.statusCode = 503;
  else appendFileSync(`/mnt${request.url}.jsonl`, `${body}\n`);
  response.end();
}).listen(80);
