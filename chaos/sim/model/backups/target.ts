/** The backup target of a run, and what its backups must contain. */
import type { Header } from '../../../../src/backup/manifest.ts';
import type { Transport } from '../../../../src/backup/target/transport.ts';
import type { Clock } from '../../../../src/base/index.ts';
import type { Cells } from '../cells.ts';
import type { Disk, Objects } from '../model.ts';

export interface BackedUpDisk {
  readonly sizeBytes: number;
  readonly cells: Cells;
}

export interface SiteRun {
  /** The disks whose name, size and labels were the same throughout the run. */
  readonly disks: readonly Disk[];
  /** Each object has its state in one of these. */
  readonly objects: readonly Objects[];
  readonly hasContainer: boolean;
  readonly backups: readonly string[];
}

export class TargetModel {
  readonly files = new Map<string, { content: Buffer; modifiedAtMs: number }>();
  /** By backup id, from the start of each backup on. */
  readonly contents = new Map<string, BackedUpDisk>();
  /** The backups of volumes that were acknowledged, and whose removal was never requested. */
  readonly backups = new Set<string>();
  /** The same for the runs of site backups. */
  readonly runs = new Map<string, SiteRun>();
  /** The header of every manifest, in the order of their arrival. */
  readonly received: Header[] = [];
  /** For each finished run, the catalog of its last attempt, and the backup from which each volume must return. */
  readonly scheduled = new Map<string, { lastId: string; backups: ReadonlyMap<string, string> }>();

  /** `gate` precedes each request. */
  connect(clock: Clock, listsByPrefix: boolean, gate: (request: string) => Promise<void>): Transport {
    const { files, received } = this;
    const statusOf = (key: string) => {
      const file = files.get(key);
      return file === undefined ? null : { sizeBytes: file.content.length, modifiedAtMs: file.modifiedAtMs };
    };
    return {
      name: 'memory',
      listsByPrefix,
      canonicalName: async () => 'memory',
      prepare: async () => undefined,
      sync: async () => undefined,
      retainsRemovedFiles: () => false,
      async read(key, maxBytes) {
        await gate(`read ${key}`);
        // The engine frees what it has read.
        return files.has(key) ? Buffer.from(files.get(key)!.content.subarray(0, maxBytes)) : null;
      },
      stat: (key) => gate(`stat ${key}`).then(() => statusOf(key)),
      remove: (key) => gate(`remove ${key}`).then(() => void files.delete(key)),
      async write(key, content) {
        await gate(`write ${key}`);
        files.set(key, { content: Buffer.from(content), modifiedAtMs: clock.wallMs() });
        if (key.startsWith('manifests/')) received.push(JSON.parse(Buffer.from(content).toString().split('\n', 1)[0]!));
      },
      async *list(directory, namePrefix = '') {
        await gate(`list ${directory}`);
        const prefix = `${directory}/${namePrefix}`;
        const keys = [...files.keys()].filter((key) => key.startsWith(prefix)).sort();
        for (const [key, status] of new Map(keys.map((each) => [each, statusOf(each)])))
          yield { key, stat: async () => status };
      },
    };
  }
}
