/** The chunks that the manifests of a target refer to. */

import { BACKUP_ID } from '../../api/backups/views.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { HashTable } from '../hash-table.ts';
import { chunkGroupsOf, forEachGroup } from '../layers/chunk-groups.ts';
import { IndexReader } from '../layers/index-reader.ts';
import { expectRemoved, type StoredManifest, withStoredManifest } from '../manifest.ts';
import { forEachManifest, listManifestFiles } from '../manifest-files.ts';
import { MANIFESTS, PENDING, sha256 } from '../target/format.ts';
import type { Target } from '../target/target.ts';

export class References {
  private readonly target: Target;
  private readonly hashes = new HashTable();
  /** The backups whose references have been read. A manifest never changes. */
  private readonly known = new Set<string>();
  /** The index nodes whose references have been read. `hashes` cannot tell, because any data may equal a node. */
  private readonly expanded = new HashTable();
  private readonly reader: IndexReader;

  constructor(target: Target) {
    this.target = target;
    this.reader = new IndexReader({ target });
  }

  has(hashOrName: string): boolean {
    return this.hashes.has(hashOrName);
  }

  /** Adds the manifests that are new. Throws if one or its index is unreadable: any chunk may belong to it. */
  async update(report: () => void): Promise<void> {
    const { target } = this;
    // In this order: a backup writes its manifest before it removes the pending one.
    for (const directory of [PENDING, MANIFESTS]) {
      const files = (await listManifestFiles(target, directory)).filter(({ id }) => !this.known.has(id));
      await forEachManifest(files, async (id) => {
        report();
        if (!BACKUP_ID.test(id))
          throw new ArchipelagoError('corrupt', `${target.name}/${directory}/${id} may be a renamed manifest`, {
            hint: 'give the file its original name, or move it out of the target',
          });
        const isRead = await withStoredManifest(target, id, (manifest) => this.include(manifest, report), directory);
        if (isRead) this.known.add(id);
        else await expectRemoved(target, id, directory);
      });
    }
  }

  private async include(manifest: StoredManifest, report: () => void): Promise<true> {
    await forEachGroup(await chunkGroupsOf(manifest, this.reader), async ({ ref, read }) => {
      const key = ref && sha256(ref);
      if (key !== null && this.expanded.has(key)) return;
      report();
      this.hashes.include(Iterator.from(await read()).map(({ hash }) => hash));
      if (key !== null) this.expanded.include([key]);
    });
    return true;
  }
}
