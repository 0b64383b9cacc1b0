/** The owner may skip only those forwarded requests that the client has sent as discards. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Io } from '../../../chaos/fixtures/served-volume.ts';
import { read, write } from '../../../chaos/sim/ownership/io.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { IO_ZERO } from '../../../src/volume/device.ts';
import { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import { attach, cluster, ownedByA } from '../ownership-support.ts';

test('a forwarded discard succeeds on a full store, and the next write of zeroes fails', async () => {
  await ownedByA();
  await cluster.until(write(await attach('a'), 0, 9));
  const client = await attach('b');
  expect(await cluster.until(read(client, 0))).toBe(9);
  const full = vi.spyOn(ServedVolume.prototype, 'submitToBlock').mockImplementation(function (this: ServedVolume, io) {
    io.spaceDeadlineMs = Number.NEGATIVE_INFINITY;
    this.complete(io, new ArchipelagoError('no-space', 'injected'));
  });
  onTestFinished(() => full.mockRestore());
  for (const isDiscard of [true, false]) {
    const io = Object.assign(new Io(IO_ZERO, 0, 512), { isDiscard });
    const done = new Promise<void>((resolve) => (io.onDone = resolve));
    client.submit(io);
    await cluster.until(done);
    expect(full.mock.lastCall?.[0]).not.toBe(io);
    expect(io.result?.code).toBe(isDiscard ? undefined : 'no-space');
  }
});
