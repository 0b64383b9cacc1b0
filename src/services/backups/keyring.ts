/** A node's directory of backup keys: the master key of each scheduled target, and any key files of the operator. */

import { mkdirSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import {
  ArchipelagoError,
  isSystemError,
  type PinnedDirectory,
  syncDirectory,
  writeAtomically,
} from '../../base/index.ts';
import { readKeyFile } from '../../crypto/key-file.ts';
import { MasterKey } from '../../crypto/master-key.ts';

export class Keyring {
  readonly directory: string;
  private readonly home: PinnedDirectory | undefined;

  constructor(directory: string, home?: PinnedDirectory) {
    this.home = home;
    this.directory = directory;
  }

  /** Skips unusable files, so that one of them cannot stop the backups to other targets. */
  async readAll(): Promise<Buffer[]> {
    const names = await readdir(this.directory).catch((error: unknown) => {
      if (isSystemError(error, 'ENOENT')) return [];
      throw ArchipelagoError.from(error, `listing ${this.directory}`);
    });
    const reads = await Promise.allSettled(names.map((name) => readKeyFile(join(this.directory, name))));
    return reads.flatMap((read) => (read.status === 'fulfilled' ? [read.value] : []));
  }

  async find(targetId: string): Promise<MasterKey | null> {
    return (await this.readAll()).map(MasterKey.parse).find((master) => master?.id === targetId) ?? null;
  }

  async add(master: MasterKey): Promise<void> {
    await this.home?.expectInPlace();
    if ((await this.find(master.id)) !== null) return;
    mkdirSync(this.directory, { recursive: true, mode: 0o700 });
    writeAtomically(join(this.directory, `${master.id}.master`), master.export(), { mode: 0o600 });
    await syncDirectory(dirname(this.directory));
  }
}
