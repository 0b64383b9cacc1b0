/** The pool quotas that the driver derives from the monitors' responses. */
import { expect, it } from 'vitest';
import type { RadosClient } from '../../../src/blocker/rados/client.ts';
import { logSpace, poolSpace } from '../../../src/blocker/rados/pool-space.ts';

it('reports the byte and object quotas of both pools, and the holes that they count', async () => {
  const stats = { stored: 30, objects: 9, max_avail: 1000 };
  const responses = [
    [
      { pool_name: 'blocks', flags_names: '', quota_max_bytes: 160, quota_max_objects: 0 },
      { pool_name: 'maps', flags_names: '', quota_max_bytes: 0, quota_max_objects: 10 },
    ],
    { stats: { total_bytes: 2000 }, pools: ['blocks', 'maps'].map((name) => ({ name, stats })) },
    { current_num_bytes: 100 },
  ];
  const client = { call: async () => ({ result: 0, text: JSON.stringify(responses.shift()) }) };
  expect(await poolSpace(client as unknown as RadosClient, 'maps', 'blocks')).toMatchObject({
    availableBytes: 60,
    quotas: [
      { pool: 'blocks', setting: 'max_bytes', limit: 160, used: 100, holeBytes: 70 },
      { pool: 'maps', setting: 'max_objects', limit: 10, used: 9, holeBytes: 0 },
    ],
  });
});

it.each([
  ['deleted', 7, 0],
  ['renamed', 2, 1000],
])('finds the space of a pool that was %s', async (_, id, availableBytes) => {
  const pools = ['maps', 'other'].map((name) => ({ name, stats: { stored: 30, objects: 9, max_avail: 1000 } }));
  const details = pools.map(({ name }, index) => ({ pool_id: index + 1, pool_name: name, flags_names: '' }));
  const responses = [details, { stats: { total_bytes: 2000 }, pools }];
  let calls = 0;
  const call = async () => ({ result: 0, text: JSON.stringify(responses[calls++ % 2]) });
  const client = { call, idOpenedAs: () => id } as unknown as RadosClient;
  const space = await poolSpace(client, 'maps', 'cold');
  expect([space.availableBytes, space.loss?.reason]).toEqual([availableBytes, id === 7 ? 'pool-lost' : undefined]);
  expect((await logSpace(client, 'maps', 'cold')).blockBytes).toBe(availableBytes);
});
