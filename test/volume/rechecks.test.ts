/** State that must be checked again after a wait: the volume's owner, how it was acquired, and its size. */
import { afterEach, expect, test, vi } from 'vitest';
import { BLOCK_BYTES } from '../../chaos/sim/ownership/cluster.ts';
import { read, write } from '../../chaos/sim/ownership/io.ts';
import { ArchipelagoError, type Epoch } from '../../src/base/index.ts';
import { openTaken } from '../../src/volume/ownership/owned-log.ts';
import { attach, cluster, ownedByA, volumeAt, volumeId } from './ownership-support.ts';

afterEach(() => {
  expect(cluster.internalErrors).toEqual([]);
});

/** Records node b's takeovers of the log: the epoch, and whether b treats the takeover as clean. */
function takeoversOfB(): { epochs: number[]; clean: boolean[] } {
  const seen = { epochs: [] as number[], clean: [] as boolean[] };
  const { store } = cluster.node('b');
  const takeOver = store.takeOver.bind(store);
  store.takeOver = (volume, epoch, clean) => {
    seen.epochs.push(epoch);
    seen.clean.push(clean);
    return takeOver(volume, epoch, clean);
  };
  return seen;
}

/** The previous owner has sent b the whole state of a handover that was never committed, and has died. */
async function diedOverAHandover(): Promise<void> {
  const { preparations, record } = volumeAt('b');
  const message = { volume: record.id, epoch: (record.epoch + 1) as Epoch, attempt: 1, idCount: 0 };
  await cluster.until(preparations.prepare(message, [], record));
  expect(
    volumeAt('b').receiveHandOver(message, [], {
      nextPageSequence: 0,
      completed: [],
      placed: false,
      isGateOpen: false,
    }),
  ).not.toBeNull();
}

// Counterexample: b treats the acquisition as that handover, and does not fence the previous owner's writes in flight.
test.each([
  ['with a lost response', true],
  ['while the owner before has told it everything', false],
])('a node that has acquired a volume %s does not treat that as a handover', async (_, isResponseLost) => {
  await ownedByA();
  const b = await attach('b');
  const takeovers = takeoversOfB();
  if (isResponseLost) await diedOverAHandover();
  cluster.kill('a');
  const propose = cluster.propose.bind(cluster);
  let acquisitions = 0;
  cluster.propose = async (node, command) => {
    const isFirst = command.type === 'acquire' && ++acquisitions === 1;
    if (isFirst && !isResponseLost) await diedOverAHandover();
    const value = await propose(node, command);
    if (isFirst && isResponseLost) throw new ArchipelagoError('unavailable', 'the response was lost');
    return value;
  };
  cluster.voidOwnerships('a');
  await cluster.until(write(b, 0, 4));
  expect(takeovers.clean).toEqual([false]);
});

test('an owner that detects lost writes releases the volume before serving it', async () => {
  await ownedByA();
  const b = await attach('b');
  const takeovers = takeoversOfB();
  const { store } = cluster.node('b');
  const takeOver = store.takeOver.bind(store);
  const closed = vi.fn();
  store.takeOver = async (volume, epoch, clean) => {
    const taken = await takeOver(volume, epoch, clean);
    if (takeovers.epochs.length > 1) return taken;
    const close = taken.store.close.bind(taken.store);
    taken.store.close = () => {
      closed();
      return close();
    };
    return { ...taken, lost: { epoch: (epoch - 1) as Epoch, objects: null } };
  };
  cluster.kill('a');
  cluster.voidOwnerships('a');
  await cluster.until(write(b, 0, 4));
  const [first = 0, second = 0] = takeovers.epochs;
  expect(second).toBeGreaterThan(first);
  expect(closed).toHaveBeenCalled();
  expect(cluster.record('v').lostWrites?.epoch).toBe(first - 1);
});

// Journal pages that the kernel has dropped look like damage, and only a sync reports the error.
test('a log that cannot be read is synced before it counts as damaged', async () => {
  const damaged = new ArchipelagoError('corrupt', 'a record is damaged');
  const forgotten = new ArchipelagoError('io-error', 'the disk did not take it');
  const takeover = (sync: () => Promise<void>) =>
    ({ takeover: { lost: null, segments: [], store: { sync } }, volume: 1 }) as never;
  const open = () => Promise.reject(damaged);
  await expect(
    openTaken(
      open,
      takeover(() => Promise.reject(forgotten)),
    ),
  ).rejects.toBe(forgotten);
  await expect(
    openTaken(
      open,
      takeover(() => Promise.resolve()),
    ),
  ).rejects.toBe(damaged);
});

test('I/O held during a shrink is not written beyond the new end', async () => {
  await ownedByA();
  const a = await attach('a');
  const node = cluster.node('a');
  node.heldProposals = [];
  const shrunk = node.volumes.resize(volumeId(), { sizeBytes: BLOCK_BYTES, shrink: true, force: true });
  await cluster.turns(20);
  const late = write(a, 7 * BLOCK_BYTES, 5);
  const refused = expect(late).rejects.toMatchObject({ code: 'invalid-argument' });
  await cluster.turns(20);
  for (const commit of node.heldProposals) commit();
  node.heldProposals = null;
  await cluster.until(shrunk);
  await refused;
  await cluster.until(node.volumes.resize(volumeId(), { sizeBytes: 8 * BLOCK_BYTES, shrink: false, force: false }));
  expect(await cluster.until(read(a, 7 * BLOCK_BYTES))).toBe(0);
});

test('I/O sent for an earlier ownership of the same node is rejected', async () => {
  await ownedByA();
  const b = await attach('b');
  await cluster.until(write(b, 0, 1));
  const behind: (() => void)[] = [];
  cluster.node('b').behind = behind;
  const { volumes } = cluster.node('a');
  await cluster.until(volumes.release(volumeId()));
  await cluster.until(volumes.own(volumeId()));
  let isDone = false;
  const late = write(b, 0, 2).then(() => {
    isDone = true;
  });
  await cluster.turns(50);
  expect(isDone).toBe(false);
  cluster.node('b').behind = null;
  for (const see of behind) see();
  await cluster.until(late);
  expect(await cluster.until(read(b, 0))).toBe(2);
});
