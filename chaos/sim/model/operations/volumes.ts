/** Volumes and snapshots, through the admin API and through devices. */

import type { VolumeView } from '../../../../src/api/admin.ts';
import { ACCOUNT_LABEL, EMPTY, type VolumeId } from '../../../../src/base/index.ts';
import { logOf } from '../../../../src/registry/index.ts';
import { IO_FLUSH, IO_WRITE } from '../../../../src/volume/index.ts';
import { submit } from '../../ownership/io.ts';
import { BLOCK_BYTES, bytesOf, type Cells, MAX_BLOCKS, offsetOf, ZEROS } from '../cells.ts';
import { checkDisk, withDevice } from '../checks.ts';
import { attachGuest } from '../cluster/guest.ts';
import type { Disk } from '../model.ts';
import { FAILED, type Operation, type Run } from '../run.ts';
import { ACCOUNTS } from './users.ts';

const MAX_DISKS = 9;
/** Few, so that a name is often used again for another disk. */
const NAMES = Array.from({ length: MAX_DISKS + 2 }, (_, number) => `d${number}`);

function freeName(run: Run): string | undefined {
  return run.pick(NAMES.filter((name) => !run.registry.isTaken(name)));
}

/** Undefined when there are enough disks. */
export function nameForNewDisk(run: Run): string | undefined {
  return run.model.disks.size < MAX_DISKS ? freeName(run) : undefined;
}

export function anySize(run: Run, leastBytes = 0): number {
  return Math.max(leastBytes, (1 + run.random.below(MAX_BLOCKS)) * BLOCK_BYTES);
}

export function addDisk(run: Run, view: VolumeView, disk: Omit<Disk, 'id' | 'logId'>, cells: Cells): void {
  run.remark(`id ${view.id}`);
  run.model.addDisk({ ...disk, id: Number(view.id) as VolumeId }, cells);
}

function inherited({ labels }: Disk): Disk['labels'] {
  return Object.fromEntries(Object.entries(labels).filter(([key]) => key === ACCOUNT_LABEL));
}

async function create(run: Run): Promise<void> {
  const name = nameForNewDisk(run);
  if (name === undefined) return;
  const size = anySize(run);
  run.note('create', `${name} of ${size / BLOCK_BYTES} blocks`);
  const view = await run.succeed(run.anyNode().admin.request('createVolume', { body: { name, size } }));
  addDisk(run, view, { kind: 'volume', name, sizeBytes: size, labels: {}, originId: null }, ZEROS);
}

/** Returns whether the write was acknowledged. */
export async function write(run: Run, disk = run.pick(run.model.ofKind('volume')), fromBytes = 0): Promise<boolean> {
  if (disk === undefined) return false;
  const [node, cell, value] = [
    run.anyNode(),
    run.pick(run.cellsWithin(disk.sizeBytes).filter((each) => offsetOf(each) >= fromBytes))!,
    run.uniqueNumber(),
  ];
  const content = run.model.contentOf(disk);
  run.note('write', `${value} to cell ${cell} of ${disk.name} at ${node.name}`);
  const isLogRecorded = run.registry.byId(disk.id)?.owner === null;
  const writing = withDevice(node, disk, async (device) => {
    await submit(device, IO_WRITE, offsetOf(cell), bytesOf(value));
    await submit(device, IO_FLUSH, 0, EMPTY);
  });
  if ((await run.attempt(writing, run.mayFail('write', disk.logId))) === FAILED) {
    content.cells = content.cells.with(cell, [...content.cells[cell]!, value]);
    return false;
  }
  content.cells = content.cells.with(cell, [value]);
  run.count('acknowledged write');
  content.writtenAt = run.position;
  content.written.add(cell);
  content.unshared.add(cell);
  if (isLogRecorded) content.loggedAt ??= run.position;
  return true;
}

export async function read(run: Run, disk = run.pick(run.model.disks.values())): Promise<void> {
  if (disk === undefined) return;
  run.note('read', disk.name);
  await checkDisk(run, disk);
}

export async function snapshot(run: Run, volume = run.pick(run.model.ofKind('volume'))): Promise<void> {
  const name = nameForNewDisk(run);
  if (volume === undefined || name === undefined) return;
  run.note('snapshot', `${volume.name} as ${name}`);
  run.model.contentOf(volume).unshared.clear();
  const view = await run.attempt(
    run.anyNode().admin.request('snapshotVolume', { name: volume.name, body: { name } }),
    run.mayFail('write'),
  );
  if (view === FAILED) return;
  const disk = {
    kind: 'snapshot',
    name,
    sizeBytes: volume.sizeBytes,
    labels: inherited(volume),
    originId: volume.id,
  } as const;
  addDisk(run, view, disk, run.model.contentOf(volume).cells);
}

async function clone(run: Run): Promise<void> {
  const [origin, name] = [run.pick(run.model.ofKind('snapshot')), nameForNewDisk(run)];
  if (origin === undefined || name === undefined) return;
  const size = anySize(run, origin.sizeBytes);
  run.note('clone', `${origin.name} as ${name} of ${size / BLOCK_BYTES} blocks`);
  const view = await run.succeed(
    run.anyNode().admin.request('cloneSnapshot', { name: origin.name, body: { name, size } }),
  );
  addDisk(
    run,
    view,
    { kind: 'volume', name, sizeBytes: size, labels: inherited(origin), originId: origin.id },
    run.model.contentOf(origin).cells,
  );
}

async function revert(run: Run): Promise<void> {
  const { model } = run;
  const origin = run.pick(
    model.ofKind('snapshot').filter(({ originId }) => originId !== null && model.disks.has(originId)),
  );
  if (origin === undefined) return;
  const volume = model.disks.get(origin.originId!)!;
  run.note('revert', `${volume.name} to ${origin.name}`);
  const body = { snapshot: origin.name, permanent: true };
  const request = run.anyNode().admin.request('revertVolume', { name: volume.name, body });
  if (volume.isProtected) return run.expectRefusal(request, 'conflict');
  if ((await run.attempt(request, run.mayFail('write'))) === FAILED) return;
  volume.logId = logOf(run.registry.byId(volume.id)!);
  volume.sizeBytes = origin.sizeBytes;
  model.addContent(volume.logId, model.contentOf(origin).cells);
  run.remark(`log ${volume.logId}`);
}

export async function resize(run: Run, volume: Disk, size: number): Promise<void> {
  if (size === volume.sizeBytes) return;
  run.note(size > volume.sizeBytes ? 'grow' : 'shrink', `${volume.name} to ${size / BLOCK_BYTES} blocks`);
  const body = { size, shrink: true, force: false, permanent: true };
  const request = run.anyNode().admin.request('resizeVolume', { name: volume.name, body });
  if (volume.isProtected && size < volume.sizeBytes) return run.expectRefusal(request, 'conflict');
  const result = await run.attempt(request, run.mayFail('write'));
  if (result === FAILED && run.registry.byId(volume.id)?.sizeBytes !== size) return;
  const content = run.model.contentOf(volume);
  content.cells = content.cells.map((values, cell) => (offsetOf(cell) < size ? values : [0]));
  for (const cells of [content.written, content.unshared])
    for (const cell of cells) if (offsetOf(cell) >= size) cells.delete(cell);
  volume.sizeBytes = size;
}

/** A guest uses the space that its volume has gained. */
async function resizeAndWrite(run: Run): Promise<void> {
  const volume = run.pick(run.model.ofKind('volume'));
  if (volume === undefined) return;
  const before = volume.sizeBytes;
  await resize(run, volume, anySize(run));
  if (volume.sizeBytes > before && run.random.chance(0.7)) await write(run, volume, before);
}

async function rename(run: Run): Promise<void> {
  const [disk, name] = [run.pick(run.model.disks.values()), freeName(run)];
  if (disk === undefined || name === undefined) return;
  run.note('rename', `${disk.name} to ${name}`);
  const { admin } = run.anyNode();
  const oldName = disk.name;
  const host = run.cluster.nodes.get(run.registry.byId(disk.id)?.owner?.node ?? '');
  const guest = host ? await run.attempt(attachGuest(host.data, oldName), run.mayFail('write')) : FAILED;
  await run.succeed(admin.request('renameVolume', { name: oldName, body: { name } }));
  disk.name = name;
  if (guest === FAILED) return;
  if (run.registry.byReservedName(oldName)?.id !== disk.id)
    run.violate('refused', `the name ${oldName} is free while its guest is attached`);
  // Later operations reuse the name.
  await run.succeed(guest.leave());
}

async function label(run: Run): Promise<void> {
  const disk = run.pick(run.model.disks.values());
  if (disk === undefined) return;
  const key = run.pick(['tier', ACCOUNT_LABEL])!;
  const value = key in disk.labels && run.random.chance(0.4) ? null : run.pick(ACCOUNTS)!;
  run.note('label', `${disk.name} ${key}=${value}`);
  await run.succeed(run.anyNode().admin.request('labelVolume', { name: disk.name, body: { [key]: value } }));
  const { [key]: _, ...others } = disk.labels;
  disk.labels = value === null ? others : { ...others, [key]: value };
}

export async function remove(run: Run, disk = run.pick(run.model.disks.values())): Promise<void> {
  if (disk === undefined) return;
  run.note('remove', disk.name);
  const query = { ifExists: false, permanent: true };
  const request = run.anyNode().admin.request('removeVolume', { name: disk.name, query });
  if (disk.isProtected) return run.expectRefusal(request, 'conflict');
  const result = await run.attempt(request, run.mayFail('read'));
  if (result !== FAILED || run.registry.byId(disk.id) === null) run.model.disks.delete(disk.id);
}

export const VOLUME_OPERATIONS: readonly Operation[] = [
  { name: 'create', weight: 5, perform: create },
  { name: 'write', weight: 20, perform: write },
  { name: 'read', weight: 3, perform: read },
  { name: 'snapshot', weight: 7, perform: snapshot },
  { name: 'clone', weight: 5, perform: clone },
  { name: 'revert', weight: 5, perform: revert },
  { name: 'resize', weight: 4, perform: resizeAndWrite },
  { name: 'rename', weight: 3, perform: rename },
  { name: 'label', weight: 3, perform: label },
  { name: 'remove', weight: 6, perform: remove },
];
