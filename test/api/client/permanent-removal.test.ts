/** Permanent removal at nodes with and without a trash. */
import { expect, it, vi } from 'vitest';
import { removePermanently } from '../../../src/api/client/permanent-removal.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';

it('omits the parameters only for a node that refuses them', async () => {
  const api = vi.fn().mockResolvedValue(null);
  api.mockRejectedValueOnce(new ArchipelagoError('in-use', 'it has a client'));
  await expect(removePermanently(api, 'temporary')).rejects.toThrow('it has a client');
  api.mockRejectedValueOnce(new ArchipelagoError('invalid-argument', "unknown parameter 'permanent'"));
  api.mockRejectedValueOnce(new ArchipelagoError('not-found', 'it is gone'));
  await removePermanently(api, 'temporary');
  const both = { ifExists: true, permanent: true };
  expect(api.mock.calls.map(([, { query }]) => query)).toEqual([both, both, undefined]);
});
