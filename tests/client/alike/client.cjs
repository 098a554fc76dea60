/** Carries out one step of clients.ts with the JavaScript client, and prints its result as JSON. */
const { connect, MesozooError } = require('../../../cli/launcher/client.cjs');

const steps = {
  async submit(client, { command, here, held, array, fileBytes }) {
    const files = fileBytes && [{ path: 'data', data: 'x'.repeat(fileBytes) }];
    const request = { name: 'alike', command, held, files, array: array && { indices: array } };
    return (await client.submit(request, { here })).taskId;
  },
  wait: async (client, { task, seconds }) =>
    (await client.wait(task, { timeoutSeconds: seconds })).state,
  output: (client, { task }) => client.output(task),
  kill: (client, { task }) => client.kill(task).then(() => ''),
};

async function main({ step, ...fields }) {
  const client = await connect({ context: fields.context });
  try {
    return await steps[step](client, fields);
  } catch (error) {
    // A refusal must leave the client usable.
    await client.position();
    throw error;
  } finally {
    await client.close();
  }
}

main(JSON.parse(process.argv[2])).then(
  (value) => console.log(JSON.stringify({ value })),
  (error) => {
    if (!(error instanceof MesozooError)) throw error;
    console.log(JSON.stringify({ code: error.code, message: error.message }));
  },
);
