/** Measures the files of the nodes and of the backup targets. */
import { cpSync, mkdtempSync, rmSync, type Stats, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { Level } from 'level';
import { silentLog } from '../../../../src/base/index.ts';
import { cipherOf } from '../../../../src/crypto/sealed-file.ts';
import { systemClock } from '../../../../src/daemon/clock.ts';
import { loadConfig } from '../../../../src/daemon/config.ts';
import type { NodePaths } from '../../../../src/daemon/layout.ts';
import { NodeKeys } from '../../../../src/daemon/node-keys.ts';
import { machineKey } from '../../../../src/raft/applier.ts';
import { decodeStateValue } from '../../../../src/raft/storage/records.ts';
import { STATE_PREFIX, statePrefix } from '../../../../src/raft/storage/recovery.ts';
import { SealedDatabase } from '../../../../src/raft/storage/sealed-database.ts';
import { decodeEntry } from '../../../../src/registry/entries.ts';
import { isBackupSnapshot } from '../../../../src/registry/index.ts';
import { filesBelow } from '../../store-files.ts';
import { type BackupSchedule, diskCacheOf, type Month } from '../context.ts';
import { type Measurements, sumBy } from './series.ts';

export function measureTargets(schedules: readonly BackupSchedule[]): Measurements {
  const files = schedules.flatMap(({ name, target }) => listSizes(name, target));
  return { targetBytes: sumBy(files), targetFiles: sumBy(files.map(([part]) => [part, 1])) };
}

/** Leaves out `node.log`: it is the node's standard output, which the journal of an installed host rotates. */
export function measureNodeFiles(nodes: readonly NodePaths[]): Measurements {
  const files = nodes.flatMap(({ name, directory }) => listSizes(name, directory));
  return {
    raftFiles: sumBy(files.filter(([part]) => part.endsWith(' raft'))),
    nodeFiles: sumBy(files.filter(([part]) => !/ (raft|node\.log)$/.test(part))),
  };
}

export function measureDiskCaches(month: Month): Measurements {
  const files = month.cluster.names.flatMap((node) =>
    listSizes(node, diskCacheOf(month, node), allocatedBytes).map(([, bytes]) => [node, bytes] as const),
  );
  return { diskCaches: sumBy(files) };
}

/** Leaves out the store's reserve, which is constant. */
export function measureStandbyStore({ standby }: Month): Measurements {
  const files = listSizes('store', join(standby.directory, 'store'), allocatedBytes);
  return { standbyStore: sumBy(files.filter(([part]) => part !== 'store reserve')) };
}

const allocatedBytes = ({ blocks }: Stats) => 512 * blocks;

/** Returns the size of each file, under the name of its top-level entry. Throws if the directory is missing. */
function listSizes(owner: string, directory: string, sizeOf = ({ size }: Stats) => size): [string, number][] {
  statSync(directory);
  return filesBelow(directory).map((path) => {
    const stats = statSync(path, { throwIfNoEntry: false });
    return [`${owner} ${relative(directory, path).split('/')[0]}`, stats ? sizeOf(stats) : 0];
  });
}

/** Reads the live records from a copy of a node's LevelDB. It throws if a compaction has disturbed the copy. */
export async function measureRaft({ directory, config }: NodePaths): Promise<Measurements> {
  const copy = mkdtempSync(join(tmpdir(), 'raft-'));
  try {
    cpSync(join(directory, 'raft/log'), copy, { recursive: true });
    const records = await readRecords(copy, new NodeKeys(loadConfig(config), systemClock, silentLog));
    const { state = [], log = [] } = Object.groupBy(records, ([key]) =>
      key.startsWith(STATE_PREFIX) ? 'state' : 'log',
    );
    return {
      registry: sumBy(state.map(([key, record]) => [tableOf(key, record), record.byteLength])),
      raftLog: sumBy(log.map(([, record]) => ['entries', record.byteLength])),
    };
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

async function readRecords(directory: string, keys: NodeKeys): Promise<[string, Uint8Array][]> {
  const files = new Level<string, Uint8Array>(directory, { valueEncoding: 'view', createIfMissing: false });
  try {
    const database = await SealedDatabase.open(files, directory, () => keys.nodeKey().then(cipherOf));
    const records: [string, Uint8Array][] = [];
    for await (const record of database.iterator({ gt: '!', lt: '~' })) records.push(record);
    return records;
  } finally {
    await files.close();
  }
}

function tableOf(storedKey: string, record: Uint8Array): string {
  const key = storedKey.slice(statePrefix(0).length);
  if (!key.startsWith(machineKey(''))) return 'Raft sessions';
  const entry = decodeEntry(key.slice(machineKey('').length), decodeStateValue(key, record, 'the copy').value);
  if (entry.kind !== 'volume') return entry.kind;
  const volume = entry.value.record;
  if (volume.trashed) return `trashed ${volume.kind}`;
  return isBackupSnapshot(volume) ? 'backup snapshot' : volume.kind;
}
