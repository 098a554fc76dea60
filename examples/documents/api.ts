/** The HTTP API. It keeps no state, so a client can repeat any request at any instance. */
import { createServer, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { connect, MesozooError } from 'mesozoo/client';
import { ingest, notify } from './functions.ts';
import { order } from './order.ts';

const DOCUMENT_BYTES_MAX = 100_000;
const STATUSES: Record<string, number> = {
  BAD_REQUEST: 400,
  NO_TASK: 404,
  IDEMPOTENCY_CONFLICT: 409,
};

const client = await connect();

async function answer(request: IncomingMessage): Promise<[status: number, body: unknown]> {
  const route = `${request.method} ${request.url}`;

  const [, customer, name] = /^PUT \/documents\/([\w-]+)\/([\w-]+)$/.exec(route) ?? [];
  if (customer !== undefined) {
    if (!(Number(request.headers['content-length']) <= DOCUMENT_BYTES_MAX))
      return [413, { error: `give a Content-Length of at most ${DOCUMENT_BYTES_MAX}` }];
    const id = `${customer}/${name}`;
    const document = { customer, text: await text(request) };
    const call = await client.call(ingest, document, { idempotencyKey: `ingest ${id}` });
    const options = { idempotencyKey: `notify ${id}`, dependsOn: [call.taskId] };
    await client.call(notify, { type: 'ingested', id }, options);
    return [200, await client.result(call)];
  }

  const [, id, approval] = /^PUT \/orders\/([\w-]+)(\/approval)?$/.exec(route) ?? [];
  if (id === undefined) return [404, { error: 'no such route' }];
  if (approval === undefined) return [202, await client.start(order, id, { id })];
  const isTaken = await client.send(order, id, { type: 'APPROVE' }, { idempotencyKey: 'approval' });
  return [isTaken ? 200 : 409, { isTaken }];
}

createServer(async (request, response) => {
  const [status, body] = await answer(request).catch((error: Error): [number, unknown] => [
    (error instanceof MesozooError && STATUSES[error.code]) || 500,
    { error: error.message },
  ]);
  response.writeHead(status, { 'Content-Type': 'application/json' }).end(JSON.stringify(body));
}).listen(Number(process.env.PORT0));
