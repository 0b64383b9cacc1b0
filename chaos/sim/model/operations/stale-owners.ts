/** An owner stalls in the middle of a snapshot and is replaced. It serves its guest before it receives that change. */

import { IO_READ } from '../../../../src/volume/index.ts';
import { ClosedObjects } from '../../../../src/volume/serving/closed-objects.ts';
import { submit } from '../../ownership/io.ts';
import { CELL_BYTES, cellsWithin, offsetOf, valueIn } from '../cells.ts';
import { checkDisk, withDevice } from '../checks.ts';
import type { Node } from '../cluster/node.ts';
import type { Disk } from '../model.ts';
import { type ModelBug, replace } from '../planting.ts';
import type { Operation, Run } from '../run.ts';
import { loseResponse } from './faulty-calls.ts';
import { remove, snapshot, write } from './volumes.ts';

/** About as many as the data process receives during a snapshot, and during a group snapshot. */
const MESSAGES = { single: 4, group: 9 };
/** Longer than a few delayed messages take. */
const SETTLE_MS = 200;
/** By then a group that has lost its coordinator has ended. */
const AFTERMATH_MS = 6000;

async function stallOwner(run: Run): Promise<void> {
  const { cluster, registry, model } = run;
  const volume = run.pick(model.ofKind('volume'));
  if (volume === undefined) return;
  await write(run, volume);
  await cluster.time.pass(SETTLE_MS);
  const owner = cluster.nodes.get(registry.byId(volume.id)!.owner!.node)!;
  const other = run.pick([...cluster.nodes.values()].filter((node) => node !== owner))!;
  if (cluster.log.leader === owner.name) cluster.elect(other.name);
  const kind = run.random.chance(0.3) ? 'group' : 'single';
  run.note('stale owner', `${owner.name} in a ${kind} snapshot of ${volume.name}, replaced by ${other.name}`);
  const guest = await run.succeed(owner.data.devices.attach(volume.name));
  const { cells } = model.contentOf(volume);

  owner.dataInbox.stall(run.random.below(MESSAGES[kind]));
  const taking = Promise.allSettled([startSnapshot(run, other, volume, kind)]);
  await cluster.time.pass(SETTLE_MS);
  owner.entries.stall();
  const slowJournal = { volume: volume.logId, epoch: registry.byId(volume.id)!.epoch, appends: [] as (() => void)[] };
  await expire(run, owner, other);
  await run.succeed(withDevice(other, volume, async () => undefined));

  // The data process resumes first, and the store is slow to refuse its records.
  cluster.faults.slowJournal = slowJournal;
  owner.dataInbox.resume();
  await cluster.time.pass(SETTLE_MS);
  const reads = cellsWithin(volume.sizeBytes).map(async (cell) => {
    const bytes = new Uint8Array(CELL_BYTES);
    await submit(guest, IO_READ, offsetOf(cell), bytes);
    if (!cells[cell]!.includes(valueIn(bytes)))
      run.violate('correct-or-error', `cell ${cell} of ${volume.name} reads ${valueIn(bytes)} at its stale owner`);
  });
  const reading = Promise.all(reads);
  // Its error is reported below.
  reading.catch(() => undefined);
  await cluster.time.pass(SETTLE_MS);
  cluster.faults.slowJournal = null;
  for (const append of slowJournal.appends) append();
  owner.entries.resume();
  await run.succeed(Promise.all([reading, taking]).finally(() => guest.close()));
  await cluster.time.pass(AFTERMATH_MS);

  await checkOutcome(run, volume);
  for (let count = run.random.below(5); count > 0; count--) await write(run, volume);
  if (run.random.chance(0.7)) await snapshot(run, volume);
}

/** In most cases the refusal of the stale owner is lost, so that the command is not repeated at the next owner. */
function startSnapshot(run: Run, { admin }: Node, { name }: Disk, kind: keyof typeof MESSAGES): Promise<unknown> {
  const suffix = `s${run.uniqueNumber()}`;
  if (run.random.chance(0.7)) run.cluster.network = ({ deliver }) => deliver().catch(loseResponse);
  const taking =
    kind === 'group'
      ? admin.request('snapshotGroup', { body: { suffix, volumes: [name] } })
      : admin.request('snapshotVolume', { name, body: { name: `${name}@${suffix}` } });
  return taking.finally(() => {
    run.cluster.network = null;
  });
}

/** Does what the leader does for a node without heartbeats. */
async function expire(run: Run, { name }: Node, proposer: Node): Promise<void> {
  const { time, settings, log } = run.cluster;
  await time.pass(settings.leaseMs!);
  const { livenessEpoch } = run.registry.node(name)!;
  await run.succeed(proposer.propose({ type: 'expireNode', node: name, livenessEpoch, term: log.term }));
}

/** The snapshot may exist whatever the response was, and must then have the content of its volume. */
async function checkOutcome(run: Run, volume: Disk): Promise<void> {
  const { model, registry } = run;
  const record = [...registry.volumes()].find(({ id, originId }) => originId === volume.id && !model.disks.has(id));
  run.count(record === undefined ? 'snapshot aborted by a stall' : 'snapshot taken despite a stall');
  if (record === undefined) return;
  const { id, kind, name, labels } = record;
  const { cells } = model.contentOf(volume);
  model.addDisk({ id, kind, name, labels, sizeBytes: volume.sizeBytes, originId: volume.id }, cells);
  await checkDisk(run, model.disks.get(id)!);
  await remove(run, model.disks.get(id));
}

/** Each node has its own cache. */
async function readEverywhere(run: Run): Promise<void> {
  run.note('read at every node');
  for (const disk of run.model.disks.values())
    for (const node of run.cluster.nodes.values()) await checkDisk(run, disk, node);
}

export const STALE_OWNERS: readonly Operation[] = [
  { name: 'stale owner', weight: 14, perform: stallOwner },
  { name: 'read at every node', weight: 6, perform: readEverywhere },
];

export const STALE_OWNER_BUGS: readonly ModelBug[] = [
  {
    name: 'shares-unconfirmed-objects',
    mistake: 'an owner reads through the object cache as soon as it has closed a generation in memory',
    seed: 2,
    caughtBy: 'correct-or-error',
    plant: () => replace(ClosedObjects.prototype, ClosedObjects.prototype['isImmutable'], () => true),
  },
];
