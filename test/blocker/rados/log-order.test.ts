/** The order of the operations on a volume's log. The system tier tests their effects on a real cluster. */
import { expect, it } from 'vitest';
import { nextTurn } from '../../../src/base/index.ts';
import { EPOCH_ATTRIBUTE, HEADER, REMOVE, SET_SEGMENTS, STAMP } from '../../../src/blocker/rados/binding.ts';
import type { RadosClient } from '../../../src/blocker/rados/client.ts';
import { encodeList, isUnsealed, removeLog, sealAndReadLog } from '../../../src/blocker/rados/volume-log.ts';
import { RadosVolumeStore } from '../../../src/blocker/rados/volume-store.ts';
import { done, epochOf, volumeId } from '../../contract/store-support.ts';

const ID = volumeId(1);

/** Returns the operations of `work` on a log of epoch 1 with the segments 1 and 2. Changes end later than reads. */
async function operationsOf(work: (client: RadosClient) => Promise<unknown>): Promise<string> {
  const trace: string[] = [];
  const readAttribute = (_cluster: null, _slot: null, _volume: number, attribute: number, into: Uint8Array) => {
    const value = attribute === EPOCH_ATTRIBUTE ? [0, 0, 0, 0, 0, 0, 0, 1] : encodeList([1, 2]);
    trace.push(attribute === EPOCH_ATTRIBUTE ? 'read epoch' : 'read list');
    into.set(value);
    return value.length;
  };
  const call = async (_: string, start: (...parameters: unknown[]) => number) => ({
    result: start(null, null, { readAttribute }),
  });
  const run = async (fill: (operation: object) => void) => {
    const operation = { kind: 0, second: 0, steps: 0 };
    fill(operation);
    const { kind, second, steps } = operation;
    if (steps !== 0) await nextTurn();
    const verb = steps & REMOVE ? 'remove' : steps & STAMP ? 'stamp' : 'read';
    trace.push(`${verb} ${kind === HEADER ? 'header' : second > 2 ? 'seal' : second}`);
    return 0;
  };
  await work({ call, run } as unknown as RadosClient);
  return trace.join(', ');
}

it('a takeover seals the header before it reads the list, and the segments before it reads them backwards', async () => {
  expect(await operationsOf((client) => sealAndReadLog(client, ID, epochOf(2)))).toBe(
    'read epoch, stamp header, read list, stamp 1, stamp 2, read header, read 2, read 1',
  );
});

it('a removal deletes the seal last, and an owner reads it first', async () => {
  expect(await operationsOf((client) => removeLog(client, ID))).toMatch(/remove header, remove seal$/);
  expect(await operationsOf((client) => isUnsealed(client, ID, epochOf(1)))).toBe('read seal, read epoch');
});

it('an owner creates no segment that it could not list, because a takeover would not seal it', async () => {
  const operations: object[] = [];
  const run = async (fill: (operation: object) => void) => {
    const operation = { kind: 0, steps: 0 };
    fill(operation);
    operations.push(operation);
    return operation.steps & SET_SEGMENTS ? -1 : 0;
  };
  const store = new RadosVolumeStore(
    { run } as never,
    ID,
    epochOf(1),
    { listed: [], segments: [] } as never,
    { cache: null } as never,
    () => undefined,
  );
  await expect(done((waiter) => store.appendJournal(1, 0, Uint8Array.of(1), waiter))).rejects.toThrow('listing');
  expect(operations).toMatchObject([{ kind: HEADER }]);
});
