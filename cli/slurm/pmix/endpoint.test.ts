import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { PmixEndpoint } from './endpoint.ts';

test("only a client that names the step's namespace reaches the server, with all its bytes", async () => {
  const server = createServer((socket) => socket.pipe(socket)).listen(0, '127.0.0.1');
  await once(server, 'listening');
  let connections = 0;
  const endpoint = new PmixEndpoint({ PMIX_NAMESPACE: 'secret', PMI_RANK: '1' }, '', () => {
    connections += 1;
    endpoint.receive({ type: 'listening', port: (server.address() as AddressInfo).port });
  });
  onTestFinished(() => {
    endpoint.stopListening();
    server.close();
  });
  const port = Number((await endpoint.listen()).PMIX_SERVER_URI41!.split(':').at(-1));
  const stranger = connect(port, '127.0.0.1').on('error', () => undefined);
  stranger.resume().write('guess'.repeat(1000));
  await new Promise((resolve) => stranger.on('close', resolve));
  expect(connections).toBe(0);
  const client = connect(port, '127.0.0.1').setEncoding('latin1');
  client.write('native secret 1');
  expect(await once(client, 'data')).toEqual(['native secret 1']);
  client.destroy();
});
