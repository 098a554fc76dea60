/** Prices each order in a task. It can be killed at any time, and continues when it starts again. */
import { connect } from 'mesozoo-client';
import { ORDER_COUNT, Store } from './store.js';

const store = new Store('orders.db');
const client = await connect();

// The position is stored before the first submission, so every order's end comes after it.
if (store.readPosition() === undefined) store.initialize(await client.position());
await Promise.all([submitOrders(), storeResults()]);
await client.close();

const { results, failures, cents } = store.summarize();
console.log(`${results} results, ${failures} failed, ${cents} cents in all`);

/** After a crash between the two steps, the order's key returns the task that exists already. */
async function submitOrders() {
  for (const { id, quantity } of store.listUnsubmitted()) {
    const { taskId } = await client.submit({
      name: 'price-order',
      idempotencyKey: `order-${id}`,
      labels: { order: id },
      command: 'echo $((QUANTITY * 250)) > "$MESOZOO_SANDBOX/report"',
      env: { QUANTITY: String(quantity) },
      keepsReport: true,
      resources: { cpus: 0.1, mem: 32 },
    });
    store.markSubmitted(id, taskId);
  }
}

async function storeResults() {
  const isComplete = () => store.summarize().results === ORDER_COUNT;
  if (isComplete()) return;
  for await (const end of client.events({ after: store.readPosition() })) {
    const { labels, state, report, position } = end;
    const cents = state === 'TASK_FINISHED' ? Number(report) : null;
    store.saveResult({ orderId: labels?.order ?? null, state, cents }, position);
    if (isComplete()) return;
  }
}
