/**
 * The seed of property tests and soaks: 1, unless ARCHIPELAGO_TEST_SEED names another. `npm run test:long` draws a
 * fresh one and prints it.
 */
const given = process.env['ARCHIPELAGO_TEST_SEED'] ?? '1';
if (!/^\d{1,9}$/.test(given))
  throw new Error(`ARCHIPELAGO_TEST_SEED must be a whole number of at most 9 digits, not '${given}'`);

export const SEED = Number(given);
