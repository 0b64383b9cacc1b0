import { expect, it } from 'vitest';
import type { RadosClient } from '../../../src/blocker/rados/client.ts';
import { findDownOsds } from '../../../src/blocker/rados/osds.ts';

it('lists the down OSDs in order, without their hosts and those that are marked out', async () => {
  const nodes = [
    { id: -1 },
    { id: 10, reweight: 1 },
    { id: 1, reweight: 0 },
    { id: 2, reweight: 0.5 },
    { id: 0, reweight: 1 },
  ];
  const client = { call: async () => ({ result: 0, text: JSON.stringify({ nodes }) }) } as unknown as RadosClient;
  expect(await findDownOsds(client)).toEqual([0, 2, 10]);
});
