/** What an owner must complete before it serves a volume, and before it responds. */
import { expect, it, vi } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, nextTurn, silentLog } from '../../src/base/index.ts';
import { type BlockStore, openMemoryStore } from '../../src/blocker/index.ts';
import { PageCache } from '../../src/mapper/index.ts';
import { type Command, LATEST_LEVEL } from '../../src/registry/index.ts';
import type { VolumeIo } from '../../src/volume/device.ts';
import { openMap } from '../../src/volume/ownership/opening.ts';
import { removeVolume } from '../../src/volume/removal.ts';
import { Responses } from '../../src/volume/serving/responses.ts';
import { epoch, RegistryHarness } from '../registry/harness.ts';

/** `found` is added to the result of the takeover. */
function newVolume(found = {}) {
  const harness = new RegistryHarness();
  harness.startNode('a');
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const { id } = harness.create('disk');
  const acquired = harness.acquire(id, 'a');
  const blockStore: BlockStore = openMemoryStore();
  const takeOver = blockStore.takeOver.bind(blockStore);
  blockStore.takeOver = async (...parameters) => ({ ...(await takeOver(...parameters)), ...found });
  const registry = { propose: (command: Command) => nextTurn().then(() => harness.do(command)) };
  const context = {
    blockStore,
    registry,
    clock: new ManualClock(),
    pageCache: new PageCache(),
    bootId: 'boot',
  };
  const record = () => harness.volume(id);
  return {
    context,
    record,
    open: () => openMap(context as never, record, acquired.record.epoch, true, acquired, silentLog),
  };
}

it('flushes a new log and records it in the registry before it serves the volume', async () => {
  const { record, open } = newVolume();
  await open();
  expect(record().logEnd).toMatchObject({ length: expect.any(Number) });
});

it('records lost writes and ends its ownership, so that every node sees the loss before further I/O', async () => {
  const { record, open } = newVolume({ lost: { epoch: epoch(1) } });
  await expect(open()).rejects.toMatchObject({ code: 'unavailable' });
  expect(record()).toMatchObject({ owner: null, lostWrites: { epoch: 1 } });
});

it('reports a failed flush before it gives the volume up, so that the next owner cannot acknowledge it', () => {
  const failed = new ArchipelagoError('io-error', 'the sync has failed');
  const responses = new Responses({ map: { store: {}, failed }, lease: { valid: true } } as never, null, vi.fn());
  const [done, takeBack] = [vi.fn(), vi.fn()];
  responses.onFailed = () => responses.revoke(takeBack);
  responses.respond({ done } as unknown as VolumeIo, failed);
  expect([done.mock.calls, takeBack.mock.calls, responses.revoked]).toEqual([[[failed]], [], true]);
});

it('does not remove a volume that it cannot open before the previous owners are sealed', async () => {
  const { context, record } = newVolume();
  const run = (work: () => unknown) => work();
  const own = () => Promise.reject(new ArchipelagoError('corrupt', 'the log is damaged'));
  const volume = { record: { ...record(), epoch: 2 }, clients: 0, own, exclusively: run, whileUnserved: run };
  vi.spyOn(context.blockStore, 'sealLog').mockRejectedValue(new ArchipelagoError('io-error', 'the seal has failed'));
  const propose = vi.spyOn(context.registry, 'propose');
  await expect(removeVolume(context as never, volume as never, () => 0)).rejects.toThrow('the seal has failed');
  expect(propose).not.toHaveBeenCalled();
});
