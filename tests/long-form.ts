/** True under `npm run test:long`. The other commands run a short form of each campaign. */
export const isLong = process.env.MESOZOO_TEST_LONG === '1';
