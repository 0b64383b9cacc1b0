/** Raft frames, the object index and registry backups. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import { ArchipelagoError, crc32, type Generation, hex16 } from '../../../src/base/index.ts';
import { decodeCell, encodeCell } from '../../../src/mapper/table/core/cell.ts';
import { decodeKeyChanges, encodeKeyChanges } from '../../../src/mapper/table/core/change.ts';
import { encodePage, encodeRef, TablePage } from '../../../src/mapper/table/core/page.ts';
import { containerEntry } from '../../../src/objects/codec.ts';
import { objectEntry, objectOf } from '../../../src/objects/object-codec.ts';
import { decodeRecord } from '../../../src/objects/repair/records.ts';
import { beforeDeletion } from '../../../src/objects/sharing/ended.ts';
import { countedAudiences, sharedPathEntry } from '../../../src/objects/sharing/records.ts';
import { decodeFrame, encodeFrame, type FrameBody } from '../../../src/raft/wire.ts';
import { backupText, decodeBackup } from '../../../src/recovery/registry-backup/format.ts';
import { decodeEntry } from '../../../src/registry/entries.ts';
import { pack } from '../../../src/registry/packing.ts';
import type { Mutator } from '../mutator.ts';
import { mustSucceed } from '../oracle.ts';

const data = Buffer.from('data');
const entries = [{ index: 3, term: 2, kind: 'command', data, clientId: 'c', session: 1, sequence: 2, acknowledged: 1 }];
const snapshot = {
  index: 3,
  term: 2,
  configuration: { voters: ['a'], outgoing: [], learners: ['b'], learnersNext: [] },
};
const RAFT_BODIES = [
  { raft: { type: 'append', term: 2, previousIndex: 2, previousTerm: 1, entries, commit: 300 } },
  { raft: { type: 'vote', term: 2, lastIndex: 2 ** 40, lastTerm: 1, force: true } },
  { raft: { type: 'transferLeader', term: 2, target: 'b' } },
  { chunk: { transfer: 1, term: 2, snapshot, sequence: 1, entries: [{ key: 'k', value: data }], count: 1, sum: 9 } },
  { chunkReply: { transfer: 1, next: 2, restart: true } },
] as unknown as FrameBody[];

export function fuzzRaftFrame(mutator: Mutator): void {
  const frame = decodeFrame(mutator.bytes(encodeFrame('a', 'b', mutator.pick(RAFT_BODIES))));
  mustSucceed(() => decodeFrame(encodeFrame(frame.from, frame.to, frame)));
}

const REF = { generation: 300 as Generation, sequence: 1, checksum: 0, blocks: 1 };
const CELL = encodeCell({
  ...containerEntry(data, { objects: 1, bytes: 2, createdAtMs: 3, modifiedAtMs: 4, headers: { name: 'value' } }),
  blocks: [{ generation: REF.generation, first: 7, count: 2 }],
});

const LINK = { name: 'old', version: 2 };
const GRANTS = [{ access: 'read', text: 'other', audience: 'other' }] as const;
const RECORDS = [
  objectEntry(Buffer.from('oacme\0bucket\0name'), {
    ...{ upload: 'u', size: 0, blockBytes: 4096, blocks: [], snapshot: null, etag: 'e', contentType: 'text/plain' },
    ...{ headers: {}, modifiedAtMs: 1, deleteAt: null, version: 3, isVersioned: true, isUncharged: true, freeMoves: 1 },
    ...{ movedFrom: LINK, movedTo: { ...LINK, marker: 4 }, twin: LINK, deletion: { id: 'd', folderLength: 1 } },
  }),
  sharedPathEntry(
    { account: 'acme', container: 'bucket' },
    {
      ...{ name: 'name', grants: GRANTS, link: 'token', isFolder: true },
      ended: { grants: GRANTS, grantsVersion: 1, link: 'old', linkVersion: 2, resetAtMs: 3 },
    },
  ),
];

export function fuzzObjectRecord(mutator: Mutator): void {
  const entry = mutator.pick(RECORDS);
  const cell = encodeCell({ ...entry, value: mutator.bytes(entry.value) });
  const record = decodeRecord(Buffer.from(entry.key).toString('latin1'), cell);
  if (record === 'corrupt') throw new ArchipelagoError('corrupt', 'the record is damaged');
  mustSucceed(() => {
    if (record?.kind === 'o') objectOf(objectEntry(entry.key, record.value));
    if (record?.kind === 'p' && 'grants' in record.value) countedAudiences(beforeDeletion(record.value));
  });
}

export function fuzzObjectIndex(mutator: Mutator): void {
  const level = mutator.pick([0, 0, 1]);
  const rows = mutator.several(5, (place) => ({
    key: `cacme\0bucket${place}`,
    cell: mutator.bytes(Buffer.from(level > 0 ? encodeRef(REF) : CELL, 'latin1'), 0.1).toString('latin1'),
  }));
  if (level === 0 && mutator.chance(0.3)) {
    const record = encodeKeyChanges(
      rows.map(({ key, cell }) => [mutator.text(key, 0.1).slice(0, 9000), mutator.pick([cell, null])]),
    );
    for (const [key, cell] of decodeKeyChanges(mutator.bytes(record, 0.7))) if (cell !== null) useRow(key, cell);
    return;
  }
  const decode = (bytes: Uint8Array) => new TablePage({ ...REF, checksum: crc32(bytes) }, bytes);
  const page = decode(mutator.bytes(encodePage(level, rows), 0.8));
  const found = page.rows(0, page.count);
  mustSucceed(() => {
    page.filter();
    for (const [row, [key]] of found.entries()) assert.equal(page.rowFor(key), row);
    const patched = page.level === 0 && page.patch([[rows[0]!.key, CELL]], 0, Infinity);
    if (patched) decode(patched.bytes);
  });
  for (const [row, [key, cell]] of found.entries()) page.level > 0 ? encodeRef(page.child(row)) : useRow(key, cell);
}

function useRow(key: string, cell: string): void {
  const entry = decodeCell(cell);
  mustSucceed(() => {
    for (const { first, count } of entry.blocks) hex16(first + count);
    encodePage(0, [{ key, cell: encodeCell(entry) }]);
  });
  decodeRecord(key, cell);
}

const ORIGIN = { clusterId: 'c', incarnation: 0, index: 9, term: 2, savedAt: '2026-01-31T12:00:00.000Z' };
const ACCOUNT = { key: 'a/acme', value: pack({ name: 'acme', accountId: '0123456789abcdef' }, 5) };

export function fuzzRegistryBackup(mutator: Mutator): void {
  const sample = [...backupText(ORIGIN, [ACCOUNT])].slice(0, -1);
  const lines = mutator.list(sample, 0.1).map((line) => `${mutator.json(JSON.parse(line), 0.5)}\n`);
  const end = mutator.json({ entries: lines.length - 1, sha256: hash('sha256', lines.join('')) }, 0.1);
  // The backup in an encrypted store has several gzip members.
  const members = mutator.split(Buffer.from(`${lines.join('')}${end}\n`)).map((member) => gzipSync(member));
  const backup = decodeBackup(mutator.bytes(Buffer.concat(members), 0.05), 'the backup');
  for (const { key, value } of backup.entries) decodeEntry(key, value);
}
