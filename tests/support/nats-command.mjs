/**
 * A substitute for the `nats` command line, which is not installed everywhere. It has what the
 * guides' examples need: `req`, `pub` and `sub` with their documented flags. Other flags are
 * rejected, so that no example relies on a flag that does not exist.
 */
import { rmSync } from 'node:fs';
import { connect } from 'nats';

const flags = { req: ['--raw', '--no-templates'], pub: ['--no-templates'], sub: ['--raw'] };

const [command, ...words] = process.argv.slice(2);
const known = flags[command];
if (known === undefined) fail(`unknown command ${command}`);
const rest = words.filter((word) => !word.startsWith('--'));
for (const word of words)
  if (word.startsWith('--') && !known.includes(word)) fail(`${command} has no flag ${word}`);
const [subject, body = ''] = rest;
if (rest.length === 0 || rest.length > (command === 'sub' ? 1 : 2))
  fail(`wrong arguments: ${rest}`);
const write = (bytes) => process.stdout.write(`${Buffer.from(bytes).toString()}\n`);

const { NATS_URL: servers, NATS_USER: user, NATS_PASSWORD: pass } = process.env;
const nats = await connect({ servers, user, pass });
if (command === 'req') write((await nats.request(subject, body, { timeout: 5000 })).data);
else if (command === 'pub') nats.publish(subject, body);
else {
  const messages = nats.subscribe(subject);
  await nats.flush();
  // Deleting this file signals to the test that the subscription is active.
  if (process.env.LISTENS_WHEN_GONE) rmSync(process.env.LISTENS_WHEN_GONE, { force: true });
  for await (const message of messages) write(message.data);
}
await nats.drain();

function fail(why) {
  process.stderr.write(`nats: ${why}\n`);
  process.exit(2);
}
