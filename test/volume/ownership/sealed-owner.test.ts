/** An owner with a lease finds its log sealed: a command has failed after its seal, or the seal is damaged. */
import { expect, test } from 'vitest';
import { wrap } from '../../../chaos/sim/ownership/bugs/bug.ts';
import { HistoryScript } from '../../../chaos/sim/ownership/history-script.ts';
import { submit, write } from '../../../chaos/sim/ownership/io.ts';
import { writeIn } from '../../../chaos/sim/ownership/ledger.ts';
import { IO_READ } from '../../../src/volume/device.ts';
import { sealLogs, sealOfAllOwners } from '../../../src/volume/index.ts';
import { attach, cluster, ownedByA, volumeId } from '../ownership-support.ts';

test('an owner with a lease gives up a sealed volume at its next mark, and no I/O fails', async () => {
  const script = new HistoryScript({ bug: null, fence: 'guard', merges: false });
  await script.begin();
  await script.leave('b');
  // The next ownership starts with no hot region.
  await script.settle(script.node('a').volumes.release(script.volume.id));
  await script.read('a');
  const { epoch } = script.volume;
  await script.settle(sealLogs(script.node('c').store, sealOfAllOwners(script.volume)));
  await script.settle(Promise.all([script.submit('a', 1), script.submit('a', 2, { block: 1 })]));
  await script.flush('a');
  expect(script.volume.epoch).toBe(epoch + 1);
  await script.end();
});

/** `writeSealed` writes while the log is sealed for the given number of ownerships. `cool` leaves no region hot. */
async function sealableVolume() {
  await ownedByA();
  const { store, volumes } = cluster.node('a');
  let sealedBelow = 0;
  wrap(store, 'takeOver', (takeOver) => async (volume, epoch, ...rest) => {
    const takeover = await takeOver(volume, epoch, ...rest);
    takeover.store.isUnsealed = async () => epoch >= sealedBelow;
    return takeover;
  });
  const device = await attach('a');
  const cool = async () => {
    await cluster.until(volumes.release(volumeId()));
    await cluster.until(volumes.own(volumeId()));
  };
  const writeSealed = async (ownerships: number) => {
    const { epoch } = cluster.record('v');
    sealedBelow = epoch + ownerships;
    const outcome = await cluster.until(write(device, 0, 1)).then(() => 'written', String);
    return { outcome, takeovers: cluster.record('v').epoch - epoch };
  };
  await cool();
  return { cool, writeSealed };
}

test('a write fails if three takeovers do not clear the seal, and the next takeover waits for 30 seconds', async () => {
  const { writeSealed } = await sealableVolume();
  const outcome = expect.stringContaining('is sealed or unreadable');
  expect(await writeSealed(20)).toEqual({ outcome, takeovers: 3 });
  expect(await writeSealed(20)).toEqual({ outcome, takeovers: 0 });
  await cluster.turns(20, 30_000);
  expect(await writeSealed(20)).toEqual({ outcome, takeovers: 1 });
  await cluster.turns(20, 30_000);
  expect(await writeSealed(1)).toEqual({ outcome: 'written', takeovers: 1 });
});

test('a repaired seal needs no takeover, and earlier takeovers do not count against a later seal', async () => {
  const { cool, writeSealed } = await sealableVolume();
  await writeSealed(20);
  expect(await writeSealed(0)).toEqual({ outcome: 'written', takeovers: 0 });
  await cool();
  expect(await writeSealed(3)).toEqual({ outcome: 'written', takeovers: 3 });
});

test('a sealed owner without a lease does not start a write', async () => {
  const script = new HistoryScript({ bug: null, fence: 'guard', merges: false });
  await script.begin();
  await script.leave('b');
  await script.isolate('a');
  script.expire('a');
  await script.write('a', 1);
  await script.settle(sealLogs(script.node('c').store, sealOfAllOwners(script.volume)));
  void script.submit('a', 2);
  await script.rest();
  await script.attach('c');
  const sector = new Uint8Array(512);
  await script.settle(submit(script['device']('c'), IO_READ, 0, sector));
  expect(writeIn(sector, 0)).toBe(1);
});
