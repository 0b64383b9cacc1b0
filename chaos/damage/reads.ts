/** Reads everything, in each way that a client or a recovery can. */
import { SECTOR_BYTES } from '../../src/base/index.ts';
import type { NodeStore } from '../../src/blocker/index.ts';
import { statusRecordStore } from '../../src/cluster/status-records/status-record.ts';
import { stateOfBackup } from '../../src/recovery/registry-backup/newest-state.ts';
import { findBackups } from '../../src/recovery/registry-backup/reader.ts';
import { readCopies } from '../../src/recovery/registry-backups.ts';
import type { Device } from '../../src/volume/index.ts';
import { read } from '../sim/ownership/io.ts';
import { outcomeOf } from './bucket.ts';
import { type Client, CONTAINER, fingerprint } from './client.ts';
import { CLUSTER_ID } from './cluster.ts';
import { ABSENT, type Contents } from './contents.ts';
import { NOTE } from './features.ts';

/** The product reported the item as unreadable without throwing an exception. */
export const REFUSED = Symbol('refused');

export interface Reading {
  readonly item: string;
  readonly result: PromiseSettledResult<string | number | boolean | typeof REFUSED>;
  /** The correct results, if the store had these contents. */
  readonly expected: (contents: Contents) => readonly (string | number | boolean)[];
}

export const BACKUP_ITEM = 'the users and the S3 secret in the registry backup';
export const NOTE_ITEM = 'the node status record';

async function reading(
  item: string,
  result: Promise<string | number | boolean | typeof REFUSED>,
  expected: Reading['expected'],
): Promise<Reading> {
  return { item, result: (await Promise.allSettled([result]))[0], expected };
}

export async function readAsClient(client: Client): Promise<Reading[]> {
  const { disks, objects } = client.contents;
  // Each disk is also read at offsets where only other disks have data.
  const offsets = [...new Set([...disks.values()].flatMap(({ sectors }) => [...sectors.keys()]))];
  const readAll = async () => {
    const readings: Reading[] = [];
    for (const name of disks.keys()) readings.push(...(await readDisk(client, name, offsets)));
    return [
      ...readings,
      ...(await Promise.all([...objects.keys()].map((name) => readObject(client, name)))),
      ...(await Promise.all([...client.contents.versions.keys()].map((path) => readVersion(client, path)))),
      ...(await readContainer(client)),
      ...(await readProbes(client)),
    ];
  };
  return client.cluster.until(readAll());
}

async function readDisk(client: Client, name: string, offsets: readonly number[]): Promise<Reading[]> {
  const valuesAt = (offset: number) => (contents: Contents) => contents.disks.get(name)!.sectors.get(offset) ?? [0];
  const readSectors = async (device: Device) => {
    const within = offsets.filter((offset) => offset < device.sizeBytes);
    const readings = within.map((offset) => reading(`${name} at ${offset}`, read(device, offset), valuesAt(offset)));
    // A client that copies the disk skips its holes.
    const isHole = device.extents(0, SECTOR_BYTES).then(([extent]) => !extent!.allocated);
    return Promise.all([
      ...readings,
      reading(`whether ${name} begins with a hole`, isHole, (contents) => [valuesAt(0)(contents).includes(0)]),
    ]);
  };
  return client
    .withDevice(name, readSectors)
    .catch((reason: unknown) => [{ item: name, result: { status: 'rejected', reason }, expected: () => [] }]);
}

function readObject({ cluster }: Client, name: string): Promise<Reading> {
  const found = cluster.node.gateway
    .request('GET', `/${CONTAINER}/${name}`)
    .then(({ status, body }) => (status === 404 ? ABSENT : fingerprint(body)));
  return reading(`object ${name}`, found, ({ objects }) => objects.get(name) ?? [ABSENT]);
}

function readVersion({ cluster }: Client, path: string): Promise<Reading> {
  const found = cluster.node.gateway
    .request('GET', path)
    .then(({ status, body }) => (status === 404 ? ABSENT : fingerprint(body)));
  return reading(`version ${path}`, found, ({ versions }) => [versions.get(path) ?? ABSENT]);
}

async function readContainer({ cluster }: Client): Promise<Reading[]> {
  const names = ({ objects }: Contents) =>
    [...objects].flatMap(([name, values]) => (values.includes(ABSENT) ? [] : [name])).sort();
  const response = cluster.node.gateway.request('GET', `/${CONTAINER}`);
  const listing = response.then(({ body }) => body.toString().trim().replaceAll('\n', ' '));
  const count = response.then(({ headers }) => Number(headers['x-container-object-count']));
  return Promise.all([
    reading('the listing', listing, (contents) => [names(contents).join(' ')]),
    reading('the object count', count, (contents) => [names(contents).length]),
  ]);
}

function readProbes({ cluster, contents }: Client): Promise<Reading[]> {
  return Promise.all(
    [...contents.probes].map(([item, { call, outcome }]) =>
      reading(item, cluster.node.gateway.requestS3(call).then(outcomeOf), () => [outcome]),
    ),
  );
}

/** The data that `cluster restore` and a starting node read. */
export async function readAsRecovery(store: NodeStore): Promise<Reading[]> {
  const users = async () => {
    const { backups, problems } = findBackups(await readCopies(store.backups), CLUSTER_ID);
    if (backups.length === 0 || problems.length > 0) return REFUSED;
    const { registry } = stateOfBackup(backups[0]!);
    return `${registry.users().map(({ name }) => name)} ${registry.s3Secret}`;
  };
  const note = statusRecordStore(store, NOTE.node);
  return [
    await reading(BACKUP_ITEM, users(), (contents) => [`${contents.users} ${contents.s3Secret}`]),
    await reading(
      NOTE_ITEM,
      note.read().then((found) => found?.writes ?? ABSENT),
      () => [NOTE.writes],
    ),
    await reading('the incarnation', note.incarnation(), () => [0]),
  ];
}
