/** The chunks that the manifests of a target refer to. */
import { BACKUP_ID } from '../../api/backups/views.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { HashTable } from '../hash-table.ts';
import { expectRemoved, readManifest } from '../manifest.ts';
import { forEachManifest, listManifestFiles } from '../manifest-files.ts';
import { MANIFESTS, PENDING } from '../target/format.ts';
import type { Target } from '../target/target.ts';

export class References {
  private readonly target: Target;
  private readonly hashes = new HashTable();
  /** The backups whose references have been read. A manifest never changes. */
  private readonly known = new Set<string>();

  constructor(target: Target) {
    this.target = target;
  }

  has(hashOrName: string): boolean {
    return this.hashes.has(hashOrName);
  }

  /** Adds the manifests that are new. Throws for one that it cannot read, because any chunk may belong to it. */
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
        const manifest = (await readManifest(target, id, directory)) ?? (await expectRemoved(target, id, directory));
        if (manifest === null) return;
        this.hashes.include(manifest.table.values());
        this.known.add(id);
      });
    }
  }
}
