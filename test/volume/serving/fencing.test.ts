/** The background scan that fences the blocks of a previous owner. */
import { expect, test, vi } from 'vitest';
import { Io, nextTurn, openMap, SIZE, serve } from '../../../chaos/fixtures/served-volume.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { silentLog } from '../../../src/base/index.ts';
import { openMemoryStore } from '../../../src/blocker/index.ts';
import { IO_WRITE } from '../../../src/volume/device.ts';

test('a short stop of admission, as at each takeover, neither fails nor delays the scan', async () => {
  for (let ticks = 0; ticks < 30; ticks++) {
    const store = openMemoryStore();
    serve(store, await openMap(store, 1)).submit(new Io(IO_WRITE, 0, SIZE, 1));
    await nextTurn();
    const [map, clock, warn] = [await openMap(store, 2), new ManualClock(), vi.fn()];
    expect(map.hasUnclean).toBe(true);
    const served = serve(store, map, { fencing: { clock, log: { ...silentLog, warn } } });
    await served.stopAdmitting();
    for (let tick = 0; tick < ticks; tick++) await null;
    served.resumeAdmitting();
    for (let turn = 0; turn < 3; turn++) {
      await nextTurn();
      clock.advance(20);
    }
    expect([warn.mock.calls, map.hasUnclean], `resumed after ${ticks} ticks`).toEqual([[], false]);
  }
});
