/** The pool quotas that the driver derives from the monitors' responses. */
import { expect, it } from 'vitest';
import type { RadosClient } from '../../../src/blocker/rados/client.ts';
import { poolSpace } from '../../../src/blocker/rados/pool-space.ts';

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
