/** The rights matrix for every kind of client and bucket. */
import { describe, expect, it } from 'vitest';
import { CLIENTS, runMatrix } from './matrix.ts';

describe.each([true, false])('with versioning %s', { timeout: 300_000 }, (isVersioned) => {
  it.each(Object.entries(CLIENTS))('%s has no effect beyond its rights', async (_title, client) => {
    const { violations, unused } = await runMatrix(client, isVersioned);
    expect(violations).toEqual([]);
    if (client.caller !== 'anna' || !isVersioned) return;
    // A Deny leaves the owner every right that does not depend on the denied one.
    expect(unused).toEqual({
      GetObject: ['GetObjectAttributes', 'GetObjectVersionAttributes'],
      GetObjectVersion: ['GetObjectVersionAttributes'],
    });
  });
});
