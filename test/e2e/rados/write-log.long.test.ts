/** The slots of a write log on a real Ceph, and the log's core on them. The volume below is an array of bytes. */
import { beforeAll, expect, it } from 'vitest';
import type { CephCluster } from '../../../chaos/ceph/cluster.ts';
import { setFull } from '../../../chaos/ceph/full.ts';
import { newPlace, openAt } from '../../../chaos/ceph/stores.ts';
import { Io, openMap } from '../../../chaos/fixtures/served-volume.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, BufferPool, EMPTY, Prng } from '../../../src/base/index.ts';
import type { BlockStore } from '../../../src/blocker/index.ts';
import { IO_READ, IO_WRITE, type VolumeIo } from '../../../src/volume/device.ts';
import type { VolumeBelow } from '../../../src/volume/write-log/volume-below.ts';
import { WriteLog } from '../../../src/volume/write-log/write-log.ts';
import { addSlot, listed } from '../../contract/block-store-slots.ts';
import { encrypted, expectBytes, expectCode, owner, pattern, volumeId } from '../../contract/store-support.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { atTestEnd, run } from '../support/processes.ts';

const PAGE = 4096;
const MIB = 1 << 20;
const SIZE = 16 * MIB;
const SLOT_0 = 'writes.0000000000000001.00000000';

function volumeIn(content: Uint8Array): VolumeBelow {
  const execute = async ({ kind, offset, length, data }: VolumeIo) =>
    kind === IO_READ ? data.set(content.subarray(offset, offset + length)) : content.set(data, offset);
  return {
    changesInFlight: 0,
    changesEntry: () => true,
    isDamaged: () => false,
    execute,
    passOn: (io) => void execute(io).then(() => io.done(null)),
    respond: (io, error) => io.done(error),
    async writeHome(_, pieces) {
      for (const { offset, data } of pieces) content.set(data, offset);
    },
  };
}

/** The log's timers never fire, so nothing goes home for being idle. */
async function takeOver(store: BlockStore, epoch: number, below: Uint8Array, recordedEnd = 0): Promise<WriteLog> {
  const log = new WriteLog({
    logId: 1,
    epoch,
    blockSizeBytes: 4 * MIB,
    isErasureCoded: () => false,
    store: (await openMap(store, epoch)).openSlots()!,
    below: volumeIn(below),
    cipher: store.cipher,
    pool: new BufferPool(),
    clock: Object.assign(new ManualClock(), { nowMs: () => performance.now() }),
    later: (callback) => void setImmediate(callback),
    onStopped: () => undefined,
  });
  atTestEnd(async () => log.stop(new ArchipelagoError('unavailable', 'the test has ended')));
  await log.takeOver(recordedEnd);
  log.setLimit(32 * MIB);
  return log;
}

function submit(log: WriteLog, io: Io): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    io.onDone = () => (io.result ? reject(io.result) : resolve(io.data));
    log.submit(io);
  });
}

requireTools(CEPH_TOOLS)('a write log on Ceph', () => {
  let ceph: CephCluster;

  beforeAll(async () => {
    ceph = await sharedCeph();
  });

  async function open() {
    const place = newPlace(ceph);
    const [first, second] = await Promise.all([openAt(place), openAt(place)]);
    const end = async () => void (await Promise.all([first.close(), second.close()]));
    atTestEnd(end);
    const rados = (...command: string[]) =>
      run('rados', ['--conf', ceph.confFile, '-p', place.mapsPool, '-N', place.namespace, ...command]);
    return { first, second, end, rados };
  }

  it.each(['plain', 'encrypted'])('replays all acknowledged writes, and fences their owner: %s', async (kind) => {
    const stores = await open();
    const { first, second } = kind === 'plain' ? stores : encrypted(stores);
    const [below, expected] = [new Uint8Array(SIZE), new Uint8Array(SIZE)];
    const old = await takeOver(first, 1, below);
    const random = new Prng(1);
    const write = (log: WriteLog, length: number) => {
      const io = new Io(IO_WRITE, 512 * random.below((SIZE - length) / 512), length, 1 + random.below(255));
      expected.set(io.data, io.offset);
      return submit(log, io);
    };
    const load = async (log: WriteLog, count: number) => {
      for (let written = 0; written < count; written++) await write(log, 512 * (1 + random.below(64)));
    };
    await Promise.all(Array.from({ length: 16 }, () => load(old, 50)));
    expectBytes(below, new Uint8Array(SIZE));
    // This write is made in place, and cancels records.
    await write(old, MIB);

    const next = await takeOver(second, 2, below, old.end);
    await expectCode(submit(old, new Io(IO_WRITE, 0, PAGE, 255)), 'stale-epoch');
    expectBytes(await submit(next, new Io(IO_READ, 0, SIZE)), expected);
    await load(next, 10);
    await next.drain();
    expectBytes(below, expected);
    expect((await takeOver(first, 3, below, next.end)).heldBytes).toBe(0);
    await first.removeLog(volumeId(1));
    expect(await stores.rados('ls')).toBe('superblock\n');
  });

  it('measures the slots, and lists their log even without its header', async () => {
    const { first, second, rados } = await open();
    const slots = (await owner(first)).slots!;
    await addSlot(slots, 0, pattern(1, PAGE));
    await addSlot(slots, 1, pattern(2, 2 * PAGE));
    await owner(second, 1, 2);
    expect(await second.meter!.sizeOfLog(volumeId(1))).toBe(3 * PAGE);
    await rados('rm', 'header.0000000000000001');
    expect((await rados('ls')).trim().split('\n').sort()).toEqual(['superblock', SLOT_0, `${SLOT_0.slice(0, -1)}1`]);
    expect(await listed(second.listLogs())).toEqual([1]);
  });

  it.each([
    ['slot 0 is missing', ['rm', SLOT_0]],
    ['has lost its count of slots', ['rmxattr', 'header.0000000000000001', 'slots']],
  ])('refuses every takeover with: %s', async (message, damage) => {
    const { first, second, rados } = await open();
    const below = new Uint8Array(SIZE);
    await submit(await takeOver(first, 1, below), new Io(IO_WRITE, 0, PAGE, 1));
    await rados(...damage);
    for (const epoch of [2, 3]) await expect(takeOver(second, epoch, below)).rejects.toThrow(message);
  });

  it('refuses an unforced write atomically in a full cluster, and accepts all other operations', async () => {
    const { first, second } = await open();
    const old = (await owner(first)).slots!;
    await addSlot(old, 0, pattern(1, PAGE));
    atTestEnd(() => setFull(ceph, false));
    await setFull(ceph, true);
    await expectCode(old.write(0, PAGE, pattern(2, PAGE), false), 'no-space');
    await expectCode(old.write(0, 0, pattern(2, 2 * PAGE), false), 'no-space');
    const next = (await owner(second, 1, 2)).slots!;
    expect(await next.sealHeader()).toBe(1);
    expectBytes((await next.sealAndRead(0))!, pattern(1, PAGE));
    await next.write(0, 0, EMPTY, true);
    expectBytes((await next.sealAndRead(0))!, EMPTY);
    const fresh = (await owner(second, 2)).slots!;
    await expectCode(addSlot(fresh, 0, pattern(3, PAGE)), 'no-space');
    await fresh.write(0, 0, pattern(3, PAGE), true);
    expect(await fresh.sealHeader()).toBe(1);
    expectBytes((await fresh.sealAndRead(0))!, pattern(3, PAGE));
    await second.removeLog(volumeId(2));
  });
});
