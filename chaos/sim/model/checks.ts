/** Compares the cluster with the model. */
import { isDeepStrictEqual } from 'node:util';
import { ArchipelagoError, DOUBT_LABEL, EXPORT_LABEL } from '../../../src/base/index.ts';
import { isBackupSnapshot, type Registry, type VolumeRecord } from '../../../src/registry/index.ts';
import { type Device, IO_READ } from '../../../src/volume/index.ts';
import { submit } from '../ownership/io.ts';
import { CELL_BYTES, type Cells, offsetOf, valueIn, ZEROS } from './cells.ts';
import type { Node } from './cluster/node.ts';
import type { Disk, StoredObject } from './model.ts';
import { checkUpload } from './multipart.ts';
import { FAILED, type Property, type Run } from './run.ts';
import { checkTrash } from './trash.ts';
import { checkVersions } from './versions.ts';

export const CONTAINER = 'box';
export const OBJECT_NAMES = ['a', 'b', 'c'];
export const TAG_HEADER = 'x-object-meta-tag';

export async function withDevice<Result>(
  node: Node,
  { id }: Pick<Disk, 'id'>,
  work: (device: Device) => Promise<Result>,
): Promise<Result> {
  // As for a client that attaches by name. An id alone could find a record that is not current.
  const device = await node.data.devices.afterBarrier(() => node.data.services.volumes.attach(`id:${id}`));
  try {
    return await work(device);
  } finally {
    await device.close();
  }
}

export async function checkDisk(run: Run, disk: Disk, node = run.anyNode()): Promise<void> {
  const { cells } = run.model.contentOf(disk);
  const what = `${disk.kind} ${disk.name} (id ${disk.id}) at ${node.name}`;
  const reading = withDevice(node, disk, async (device) => {
    for (const cell of run.cellsWithin(Math.min(disk.sizeBytes, device.sizeBytes))) {
      const bytes = new Uint8Array(CELL_BYTES).fill(0xee);
      await submit(device, IO_READ, offsetOf(cell), bytes);
      const value = valueIn(bytes);
      if (!cells[cell]!.includes(value))
        run.violate('correct-or-error', `cell ${cell} of ${what} reads ${value}, not ${cells[cell]!.join(' or ')}`);
    }
  });
  await run.attempt(reading, run.mayFail('read', disk.logId), 'nothing-removed', `reading ${what}`);
}

/** Reads an object, and keeps the states of the model that explain the response. */
export async function checkObject(
  run: Run,
  name: string,
  node = run.anyNode(),
  property: Property = 'correct-or-error',
): Promise<void> {
  const { model } = run;
  if (!model.hasContainer) return;
  const mayFail = run.mayFail('read', run.registry.table()?.id);
  const found = await run.attempt(
    readObject(run, node, name),
    mayFail,
    'nothing-removed',
    `reading object ${name} at ${node.name}`,
  );
  if (found === FAILED) return;
  const explaining = model.objects.filter((objects) => matches(objects.get(name), found));
  if (explaining.length === 0) {
    const expected = model.objects.map((objects) => describeObject(objects.get(name) ?? null)).join(' or ');
    run.violate(property, `object ${name} at ${node.name} is ${describeObject(found)}, not ${expected}`);
  }
  model.objects = explaining;
}

type ObjectFacts = Pick<StoredObject, 'tag' | 'sizeBytes' | 'cells'>;

async function readObject(run: Run, { gateway }: Node, name: string): Promise<ObjectFacts | null> {
  const path = `/${CONTAINER}/${name}`;
  const cells = [...ZEROS];
  let facts = { tag: 0, sizeBytes: 1 };
  for (const cell of run.cellsWithin(Number.POSITIVE_INFINITY)) {
    if (offsetOf(cell) >= facts.sizeBytes) continue;
    const { status, headers, body } = await gateway.request('GET', path, {
      range: `bytes=${offsetOf(cell)}-${offsetOf(cell) + CELL_BYTES - 1}`,
    });
    if (status === 404) return null;
    if (status !== 206) throw new ArchipelagoError('internal', `GET ${path} has the status ${status}`);
    facts = { tag: Number(headers[TAG_HEADER]), sizeBytes: Number(String(headers['content-range']).split('/')[1]) };
    cells[cell] = [valueIn(body)];
  }
  return { ...facts, cells };
}

function matches(expected: StoredObject | undefined, found: ObjectFacts | null): boolean {
  if (expected === undefined || found === null) return expected === undefined && found === null;
  const hasCells = found.cells.every(
    ([value], cell) => offsetOf(cell) >= found.sizeBytes || expected.cells[cell]!.includes(value!),
  );
  return hasCells && expected.tag === found.tag && expected.sizeBytes === found.sizeBytes;
}

function describeObject(object: ObjectFacts | null): string {
  return object === null ? 'absent' : `tag ${object.tag} with ${describeCells(object.cells)}`;
}

function describeCells(cells: Cells): string {
  const texts = cells.map((values, cell) => `${cell}=${values.join('|')}`);
  return `[${texts.filter((text) => !text.endsWith('=0')).join(' ')}]`;
}

export function usersOf(registry: Registry): Map<string, string> {
  return new Map(registry.users().map(({ account, name, keyHash }) => [`${account}:${name}`, keyHash]));
}

export function namedKeysOf(registry: Registry): Map<string, string> {
  return new Map(
    registry
      .users()
      .flatMap(({ account, name, keys = [] }) =>
        keys.map((key) => [`${account}:${name}:${key.name}`, key.keyHash] as const),
      ),
  );
}

/** Without the mark of a recovery, which `finishRecovery` checks, and the labels of backups and restores. */
export function labelsOf({ labels }: VolumeRecord): Disk['labels'] {
  const isModeled = ([key]: [string, string]) => key !== DOUBT_LABEL && !/^archipelago\/(backup|restore)/.test(key);
  return Object.fromEntries(Object.entries(labels).filter(isModeled));
}

/** The model lacks temporary snapshots and the hidden volumes of restores. `checkLeftovers` covers them. */
export const isInternal = (record: VolumeRecord) =>
  isBackupSnapshot(record) || record.importer !== null || EXPORT_LABEL in record.labels;

function checkUsers(run: Run): void {
  const found = new Map([...usersOf(run.registry), ...namedKeysOf(run.registry)]);
  const expected = new Map([...run.model.users, ...run.model.namedKeys]);
  if (!isDeepStrictEqual(found, expected))
    run.violate('newest-state-wins', `the keys are ${[...found].join(' ')}, not ${[...expected].join(' ')}`);
  if (found.size > 0 && run.registry.tokenSecret !== run.model.tokenSecret)
    run.violate('newest-state-wins', 'the token signing secret is outdated');
}

/** Reads only the registry, so it opens no volume and can follow every step. */
export function checkRegistry(run: Run): void {
  const { registry, model } = run;
  checkUsers(run);
  checkTrash(run);
  for (const disk of model.disks.values()) {
    const stored =
      registry.byId(disk.id) ?? run.violate('nothing-removed', `${disk.kind} ${disk.name} (id ${disk.id}) is gone`);
    if (!stored.protected !== !disk.isProtected)
      run.violate('newest-state-wins', `${disk.name} (id ${disk.id}) is ${stored.protected ? '' : 'not '}protected`);
    const record = { ...stored, labels: labelsOf(stored) };
    for (const field of ['name', 'sizeBytes', 'labels'] as const) {
      if (isDeepStrictEqual(record[field], disk[field])) continue;
      const [found, expected] = [record, disk].map((each) => JSON.stringify(each[field]));
      run.violate(
        'newest-state-wins',
        `${disk.kind} ${disk.name} (id ${disk.id}) has the ${field} ${found}, not ${expected}`,
      );
    }
  }
  for (const record of registry.volumes()) {
    const { id, kind, name } = record;
    if (!model.disks.has(id) && !isInternal(record))
      run.violate('newest-state-wins', `${kind} ${name} (id ${id}) should not exist`);
  }
}

export async function checkEverything(run: Run): Promise<void> {
  run.note('check everything');
  checkRegistry(run);
  for (const disk of run.model.disks.values()) await checkDisk(run, disk);
  for (const name of OBJECT_NAMES) await checkObject(run, name);
  await checkVersions(run);
  await checkUpload(run);
}
