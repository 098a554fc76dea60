/**
 * A steady load: two customers for each ingress host, one for each domain. Each posts an order,
 * appends the outcome to /mnt/orders.jsonl, and pauses. None sends a request twice, and a proxy may
 * not repeat a POST.
 *
 * Arguments: the addresses of the ingress hosts. It ends when /mnt/stop-ordering exists.
 */
const { appendFileSync, existsSync } = require('node:fs');
const { request } = require('node:https');
const { setTimeout: pause } = require('node:timers/promises');

const DOMAINS = ['shop.example.org', 'www.example.org'];
const PAUSE_MS = 800;
let count = 0;

/** Resolves with the status code, or with the error's message. */
function placeOrder(host, domain, id) {
  const options = { host, servername: domain, headers: { host: domain }, method: 'POST' };
  return new Promise((resolve) =>
    request({ ...options, path: `/orders/${id}` }, (reply) =>
      resolve(`${reply.resume().statusCode}`),
    )
      .on('error', ({ message }) => resolve(message))
      .end(),
  );
}

async function keepOrdering(host, domain) {
  // Random pauses keep the customers from ordering in step.
  for (; !existsSync('/mnt/stop-ordering'); await pause(2 * Math.random() * PAUSE_MS)) {
    const [id, startMs] = [`load-${count++}`, Date.now()];
    const outcome = await placeOrder(host, domain, id);
    const order = { id, startMs, endMs: Date.now(), outcome };
    appendFileSync('/mnt/orders.jsonl', `${JSON.stringify(order)}\n`);
  }
}

for (const host of process.argv.slice(2)) for (const domain of DOMAINS) keepOrdering(host, domain);
