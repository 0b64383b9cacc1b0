/** Leaves acknowledged writes in a write log, as an owner does that is killed. */
import { expect } from 'vitest';
import { Io, nextTurn, serve } from '../../chaos/fixtures/served-volume.ts';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { silentLog } from '../../src/base/index.ts';
import type { BlockStore } from '../../src/blocker/index.ts';
import type { OpenMap } from '../../src/mapper/index.ts';
import { IO_WRITE, LogBudget } from '../../src/volume/index.ts';

const SPACE = { slotBytes: 2 ** 40, slots: 2 ** 20, blockBytes: 2 ** 40, isErasureCoded: false };

/** Writes 4 KiB at each offset. The clock stands still, so nothing goes home before a drain. */
export async function logWrites(store: BlockStore, map: OpenMap, offsets: readonly number[]) {
  const [clock, log] = [new ManualClock(), silentLog];
  const budget = new LogBudget({
    memoryBytes: () => 2 ** 28,
    countNodes: () => 1,
    measure: async () => SPACE,
    clock,
    log,
  });
  const served = serve(store, map, { sizeBytes: 2 ** 32, blockSizeBytes: 65_536, logging: { budget, clock, log } });
  const writeLog = served.writeLog!;
  await writeLog.takeOver(undefined);
  // Only a writer makes the budget measure the free space, and until then no write is logged.
  const ignore = () => undefined;
  budget.add({
    blockSizeBytes: 4096,
    className: 'default',
    isWriting: true,
    isBlocked: false,
    heldBytes: 0,
    poll: ignore,
    setLimit: ignore,
    spaceFreed: ignore,
  });
  await nextTurn();
  for (const offset of offsets) {
    const io = new Io(IO_WRITE, offset, 4096, 7);
    await new Promise<void>((resolve) => {
      io.onDone = resolve;
      served.submit(io);
    });
    expect(io.result).toBeNull();
  }
  expect(budget.statistics).toMatchObject({ loggedWrites: offsets.length, writeHomes: 0 });
  return writeLog;
}
