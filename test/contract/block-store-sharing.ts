/** What a process shares as immutable, through a driver's cache or descriptors, never becomes stale. */
import { describe, expect, it, vi } from 'vitest';
import { BLOCK, Io, openMap, SECTOR, SUB_BLOCK, serve, share } from '../../chaos/fixtures/served-volume.ts';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, silentLog } from '../../src/base/index.ts';
import type { BlockStore } from '../../src/blocker/index.ts';
import { IO_READ, IO_WRITE, type IoKind } from '../../src/volume/device.ts';
import { Lease } from '../../src/volume/lease.ts';
import { realClock } from '../blocker/support.ts';
import { eachTest, epochOf, expectCode, generationOf, pattern, readOf, type StoreUnderTest } from './store-support.ts';

const [OLD, NEW] = [1, 2];
const LEASE_MS = 1000;

/** One ownership of the volume. */
async function own(store: BlockStore, epoch: number) {
  const map = await openMap(store, epoch);
  const clock = new ManualClock();
  const lease = new Lease(clock);
  lease.extend(LEASE_MS);
  // A response that the expired lease holds back fails at once, so that a test can wait for the I/O.
  lease.whenExtended = (callback) => queueMicrotask(() => callback(false));
  const owned = { map, epoch: map.store.epoch, lease };
  const served = serve(store, map, { owned, fencing: { clock: realClock, log: silentLog } });
  const run = (kind: IoKind, offset: number, value = 0) =>
    new Promise<Io>((resolve) => {
      const io = new Io(kind, offset, SECTOR, value);
      io.onDone = () => resolve(io);
      served.submit(io);
    });
  await served.fenceAll();
  return {
    map,
    served,
    run,
    write: async (offset: number, value: number) => expect((await run(IO_WRITE, offset, value)).result).toBeNull(),
    read: async (offset: number) => (await run(IO_READ, offset)).data[0],
    expire: () => clock.advance(LEASE_MS),
    renew: () => lease.extend(Number.POSITIVE_INFINITY),
    /** From now on the log accepts changes that no successor reads, like the copy of a stale owner on `file`. */
    divertLog() {
      map.store.appendJournal = () => true;
      map.store.sync = map.store.writeHeader = map.store.dropSegments = async () => undefined;
    },
    async abortSnapshot() {
      vi.spyOn(map.store, 'writeHeader').mockRejectedValueOnce(new ArchipelagoError('no-space', 'the store is full'));
      await expectCode(share(served), 'no-space');
    },
  };
}

type Owner = Awaited<ReturnType<typeof own>>;

/** The ways in which an owner reads the closed object that has the first sector. */
const USES: Record<string, (owner: Owner) => Promise<unknown>> = {
  'a read': (owner) => owner.read(0),
  'a copy-on-write': (owner) => owner.run(IO_WRITE, SECTOR, 9),
  async 'a read of the base of a partial block'(owner) {
    await owner.run(IO_WRITE, 8 * SUB_BLOCK, 9);
    owner.served.forgetBlocks();
    await owner.read(0);
  },
};

export function blockStoreSharingContract(name: string, open: () => Promise<StoreUnderTest>): void {
  describe(`${name}: objects that are shared as immutable`, () => {
    const at = eachTest(open);

    async function firstOwner(): Promise<Owner> {
      const first = await own(at.store, 1);
      await first.write(0, OLD);
      return first;
    }

    /** The other node overwrites the sector and takes a snapshot. Then the volume returns. */
    async function expectOverwriteIsSeen(): Promise<void> {
      const second = await own(at.other, 2);
      await second.write(0, NEW);
      await share(second.served);
      await second.map.close();
      const third = await own(at.store, 3);
      expect(await third.read(0)).toBe(NEW);
      await third.write(SECTOR, 9);
      expect(await third.read(0)).toBe(NEW);
    }

    it.each(Object.entries(USES))('%s after the snapshot point of a stale owner hides no write', async (_, use) => {
      const first = await firstOwner();
      first.expire();
      first.divertLog();
      await share(first.served);
      await use(first);
      await expectOverwriteIsSeen();
    });

    it('an owner whose clock has stopped shares nothing after a takeover', async () => {
      const first = await firstOwner();
      const shared = vi.spyOn(at.store, 'immutableObject');
      await at.other.takeOver(first.map.store.volume, epochOf(2), false);
      if (!first.map.store.isExact) first.divertLog();
      // The failure of an append would stop the volume before the read.
      first.map.store.appendJournal = () => true;
      await Promise.allSettled([share(first.served)]);
      await first.read(0);
      expect(shared).not.toHaveBeenCalled();
    });

    it('a read of a partial block after a snapshot point that was never stored hides no write', async () => {
      const first = await firstOwner();
      await share(first.served);
      await first.write(0, OLD);
      first.divertLog();
      await first.abortSnapshot();
      expect(await first.read(0)).toBe(OLD);
      await expectOverwriteIsSeen();
    });

    it('an open block is shared once the snapshot point is stored and the lease is valid after that', async () => {
      const first = await firstOwner();
      const shared = vi.spyOn(at.store, 'immutableObject');
      await first.abortSnapshot();
      await first.read(0);
      first.expire();
      await first.map.checkpoint();
      await first.read(0);
      expect(shared).not.toHaveBeenCalled();
      first.renew();
      expect(await first.read(0)).toBe(OLD);
      expect(shared).toHaveBeenCalledOnce();
    });

    it('a successor does not share what only a journal record has closed, but shares older objects', async () => {
      const first = await firstOwner();
      await share(first.served);
      await first.write(BLOCK, NEW);
      await first.abortSnapshot();
      await first.map.close();
      const second = await own(at.other, 2);
      const shared = vi.spyOn(at.other, 'immutableObject');
      expect(await second.read(BLOCK)).toBe(NEW);
      second.expire();
      expect(await second.read(0)).toBe(OLD);
      expect(shared.mock.calls).toEqual([[100, 0, 1]]);
    });

    it('a read after an eviction reaches the store', async () => {
      const block = { generation: generationOf(7), index: 0 };
      await at.other.writeBlock(block.generation, block.index, pattern(1, SECTOR));
      const object = at.store.immutableObject(block.generation, block.index);
      await readOf(object, 0, SECTOR);
      await at.other.remove('object', [block]);
      at.store.evict?.(block);
      await expectCode(readOf(object, 0, SECTOR), 'not-found');
    });
  });
}
