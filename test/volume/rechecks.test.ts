/** What may have changed while somebody waited: whose a volume is, how it came here, and how large it is. */
import { afterEach, expect, test, vi } from 'vitest';
import { BLOCK_BYTES } from '../../chaos/sim/ownership/cluster.ts';
import { read, write } from '../../chaos/sim/ownership/io.ts';
import { ArchipelagoError, type Epoch } from '../../src/base/index.ts';
import { openTaken } from '../../src/volume/owned-log.ts';
import { attach, cluster, ownedByA, volumeAt, volumeId } from './ownership-support.ts';

afterEach(() => {
  expect(cluster.internalErrors).toEqual([]);
});

/**
 * As node b takes the volume's log over: under which epochs, and whether it takes the owner before for one that has
 * left nothing.
 */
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

/** The owner before has told b all of a handover that was never agreed, and has died. */
async function diedOverAHandover(): Promise<void> {
  const { preparations, record } = volumeAt('b');
  const message = { volume: record.id, epoch: (record.epoch + 1) as Epoch, attempt: 1, told: 0 };
  await cluster.until(preparations.prepare(message, [], record));
  expect(volumeAt('b').receiveHandOver(message, [], { nextPageSequence: 0, answered: [], placed: false })).toBe(true);
}

// Counterexample: b takes itself for the heir of the handover, and claims nothing of what the owner before has under
// way.
test.each([
  ['by an answer that was lost', true],
  ['while the owner before has told it everything', false],
])('a node that has acquired a volume %s was not handed it', async (_, isResponseLost) => {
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
    if (isFirst && isResponseLost) throw new ArchipelagoError('unavailable', 'the answer was lost');
    return value;
  };
  cluster.voidOwnerships('a');
  await cluster.until(write(b, 0, 4));
  expect(takeovers.clean).toEqual([false]);
});

test('who hears of lost writes gives the volume up before he serves it', async () => {
  await ownedByA();
  cluster.raiseLevel();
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

// What the kernel has forgotten of a journal looks like damage, and it tells who syncs.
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

test('what has waited while a volume was shrunk is not written beyond its end', async () => {
  await ownedByA();
  const a = await attach('a');
  const node = cluster.node('a');
  node.heldProposals = [];
  const shrunk = node.volumes.resize(volumeId(), { sizeBytes: BLOCK_BYTES, shrink: true });
  await cluster.turns(20);
  const late = write(a, 7 * BLOCK_BYTES, 5);
  const refused = expect(late).rejects.toMatchObject({ code: 'invalid-argument' });
  await cluster.turns(20);
  for (const commit of node.heldProposals) commit();
  node.heldProposals = null;
  await cluster.until(shrunk);
  await refused;
  await cluster.until(node.volumes.resize(volumeId(), { sizeBytes: 8 * BLOCK_BYTES, shrink: false }));
  expect(await cluster.until(read(a, 7 * BLOCK_BYTES))).toBe(0);
});

test('what is sent for an earlier ownership of the same node is not taken', async () => {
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

// Counterexample: the last of the shrunk space is dropped while the volume is being released, and then it takes I/O
// that its next owner does not know of.
test('what is released before it was served takes nothing any more', async () => {
  await ownedByA();
  const { store, volumes } = cluster.node('a');
  const a = await attach('a');
  for (let block = 0; block < 8; block++) await cluster.until(write(a, block * BLOCK_BYTES, 9, 4096));
  store.faults.noSpace = 1;
  await expect(
    cluster.until(volumes.resize(volumeId(), { sizeBytes: BLOCK_BYTES, shrink: true })),
  ).rejects.toMatchObject({ code: 'no-space' });
  cluster.kill('a');
  cluster.voidOwnerships('a');

  const held = new Map<string, () => void>();
  const propose = cluster.propose.bind(cluster);
  cluster.propose = async (node, command) => {
    if (command.type === 'clearZeroFrom' || command.type === 'release')
      await new Promise<void>((resolve) => held.set(command.type, resolve));
    return propose(node, command);
  };
  const b = cluster.node('b').volumes;
  const opened = b.own(volumeId());
  while (!held.has('clearZeroFrom')) await cluster.turns(1);
  const released = b.release(volumeId());
  while (!held.has('release')) await cluster.turns(1);
  held.get('clearZeroFrom')?.();
  await cluster.turns(20);
  expect(volumeAt('b').admission.target).toBeNull();
  held.get('release')?.();
  await cluster.until(released);
  // Who has asked for it gets it under the next epoch.
  await cluster.until(opened);
});
