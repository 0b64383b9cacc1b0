/** Small files that a node reads from its disks. Most count as absent if they are invalid. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ArchipelagoError, crc32, type Generation, silentLog } from '../../../src/base/index.ts';
import { lengthsPath } from '../../../src/blocker/file/layout.ts';
import { RecordedLengths } from '../../../src/blocker/file/objects/recorded-lengths.ts';
import { systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { firstMark, isBehindMark, storeMarkFile } from '../../../src/cluster/status-records/store-mark.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import { cipherOf } from '../../../src/crypto/sealed-file.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { type Database, META_KEY } from '../../../src/raft/storage/recovery.ts';
import { SealedDatabase } from '../../../src/raft/storage/sealed-database.ts';
import { ClientFile, type StoredClient } from '../../../src/services/nbd-clients/client-file.ts';
import { MARKS } from '../../../src/volume/index.ts';
import { bigEndian, type Mutator } from '../mutator.ts';

const directory = mkdtempSync(join(tmpdir(), 'fuzz-'));
process.on('exit', () => rmSync(directory, { recursive: true }));

const ignored = () => new ArchipelagoError('corrupt', 'the file is ignored');
const withChecksum = (bytes: Buffer) => Buffer.concat([bigEndian(4, crc32(bytes)), bytes]);

const GENERATION = 7 as Generation;
const LENGTHS = Buffer.concat([
  bigEndian(4, 1),
  bigEndian(8, GENERATION),
  ...[1, 5, 9].flatMap((index) => [bigEndian(8, index), bigEndian(4, 4096)]),
]);

export async function fuzzLengths(mutator: Mutator): Promise<void> {
  const path = lengthsPath(directory, GENERATION);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, mutator.bytes(withChecksum(mutator.bytes(LENGTHS)), 0.05));
  const files = systemFiles;
  const lengths = new RecordedLengths({ directory, files, dataFiles: files, clock: systemClock, log: silentLog });
  for await (const truncated of lengths.listTruncated()) assert.deepEqual(truncated, [], 'no object exists');
  if ((await lengths.lengthOf({ generation: GENERATION, index: 5 })) === 0) throw ignored();
}

const IDENTITIES: StoredClient['identity'][] = [
  { kind: 'process', pid: 9, started: '1' },
  { kind: 'device', token: 't' },
  { kind: 'connection', host: '127.0.0.1', certificate: null },
];
const CLIENTS = IDENTITIES.map(
  (identity, place): StoredClient => ({
    ...{ volume: 1 + place, identity, disconnects: 0, isDismissed: false, lostMs: 5 },
    links: [{ address: 'a', exportName: 'web', name: 'web', reservesName: true, isLocal: true, isOpen: false }],
    state: { id: 1, resets: 0, ticket: { epoch: 1, count: 2 }, mark: MARKS[0], hasWritten: true, isRefused: false },
  }),
);

export async function fuzzClientTable(mutator: Mutator): Promise<void> {
  const identity = { bootId: 'boot', clusterId: 'cluster' };
  const path = join(directory, 'writers.json');
  writeFileSync(path, mutator.json({ formatVersion: 2, ...identity, clients: CLIENTS }));
  const file = new ClientFile({ directory, ...identity, log: silentLog });
  const clients = file.read();
  if (clients.length === 0) throw ignored();
  await file.write(clients);
  assert.equal(file.read().length, clients.length, readFileSync(path, 'utf8'));
}

export function fuzzStoreMark(mutator: Mutator): void {
  const json = mutator.json({ formatVersion: 1, ...firstMark('run', 5), failedWrites: [4] });
  writeFileSync(join(directory, 'store-mark'), mutator.text(`${json}\n${crc32(json)}\n`, 0.1));
  const mark = storeMarkFile(directory).read();
  if (mark === null) throw ignored();
  isBehindMark({ run: 'run', writes: 3 }, mark);
}

const cipher = cipherOf(new MasterKey(Buffer.alloc(32)));

/** A record that is not recognized as sealed passes unchanged, and then fails the checksum of a plain one. */
export async function fuzzSealedLog(mutator: Mutator): Promise<void> {
  const plain = Buffer.from('the meta record');
  const sealed = Buffer.concat([Buffer.of(3, 0, 0, 0, 3), cipher.seal(`raft ${META_KEY}`, plain)]);
  const record = mutator.bytes(withChecksum(mutator.bytes(sealed)), 0.1);
  const inner = { get: async () => record } as unknown as Database;
  const found = await (await SealedDatabase.open(inner, directory, async () => cipher)).get(META_KEY);
  assert(found === record || plain.equals(found!));
}
