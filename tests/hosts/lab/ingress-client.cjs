/**
 * A client that never retries: `node ingress-client.cjs DOMAIN ADDRESS...`. For each address it
 * sends POST requests over four keep-alive connections, and holds one upgraded connection to
 * echo.DOMAIN. It prints its counts at SIGTERM.
 */
const https = require('node:https');
const { setTimeout: sleep } = require('node:timers/promises');

const [domain, ...addresses] = process.argv.slice(2);
const result = { requests: 0, connections: 0, echoes: 0, failures: [] };
const fail = (cause) => result.failures.push(`${new Date().toISOString()} ${cause}`);

async function post(host) {
  const agent = new https.Agent({ keepAlive: true });
  const options = { host, agent, method: 'POST', headers: { Host: domain } };
  for (; ; await sleep(40))
    await new Promise((resolve) => {
      const request = https.request(options, (response) => {
        if (response.statusCode === 200) result.requests += 1;
        else fail(`status ${response.statusCode}`);
        if (!request.reusedSocket) result.connections += 1;
        response.on('error', fail).on('close', resolve).resume();
      });
      request.on('error', (error) => resolve(fail(error))).end('order');
    });
}

function echo(host) {
  const headers = { Host: `echo.${domain}`, Connection: 'Upgrade', Upgrade: 'websocket' };
  const request = https.get({ host, headers }).on('error', fail);
  request.on('response', ({ statusCode }) => fail(`status ${statusCode} instead of an upgrade`));
  request.on('upgrade', (_, socket) => {
    // A masked ping without data.
    setInterval(() => socket.write(Buffer.from([0x89, 0x80, 0, 0, 0, 0])), 500);
    socket.on('data', () => {
      result.echoes += 1;
    });
    socket.on('error', fail).on('close', () => fail('the WebSocket was closed'));
  });
}

for (const address of addresses) {
  for (let count = 0; count < 4; count++) post(address);
  echo(address);
}
process.on('SIGTERM', () => {
  console.log(JSON.stringify(result));
  process.exit();
});
