import { expect, it } from 'vitest';
import { readLeaderRecord, writeLeaderRecord } from '../../../src/cluster/status-records/leader-record.ts';

function emptyStore() {
  const records = new Map<string, Uint8Array>();
  return {
    records,
    readStatusRecord: async (name: string) => records.get(name) ?? null,
    writeStatusRecord: async (name: string, bytes: Uint8Array) => void records.set(name, bytes),
  };
}

const LEADER = {
  incarnation: 2,
  name: 'n'.repeat(63),
  peerId: 'p'.repeat(52),
  controlAddresses: ['/ip4/127.0.0.1/tcp/1'],
};

it('keeps the addresses that fit', async () => {
  const store = emptyStore();
  expect(await readLeaderRecord(store)).toBeNull();
  const controlAddresses = [`/dns/${'h'.repeat(200)}/tcp/1`, ...LEADER.controlAddresses];
  await writeLeaderRecord(store, { ...LEADER, controlAddresses });
  expect(await readLeaderRecord(store)).toEqual(LEADER);
});

it('reports a damaged record', async () => {
  const store = emptyStore();
  await writeLeaderRecord(store, LEADER);
  store.records.get('_leader')![20]! ^= 1;
  await expect(readLeaderRecord(store)).rejects.toMatchObject({ code: 'corrupt' });
});
