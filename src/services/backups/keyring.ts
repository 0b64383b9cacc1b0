/**
 * A node's directory of backup keys: the master key of each scheduled target, and any key files of the operator. A node
 * that seals its files seals the former.
 */

import { mkdirSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import {
  ArchipelagoError,
  isSystemError,
  type PinnedDirectory,
  syncDirectory,
  writeAtomically,
} from '../../base/index.ts';
import { looksEncrypted } from '../../crypto/cipher.ts';
import { loadKeyFile } from '../../crypto/key-file.ts';
import { MasterKey } from '../../crypto/master-key.ts';

const SEALED_NAME = 'backup key';

/** Returns the key of the node's files, or undefined while the node does not seal them. */
export type SealingKey = () => Promise<MasterKey | undefined>;

export class Keyring {
  readonly directory: string;
  readonly sealingKey: SealingKey;
  private readonly home: PinnedDirectory | undefined;

  constructor(directory: string, sealingKey: SealingKey, home?: PinnedDirectory) {
    this.sealingKey = sealingKey;
    this.home = home;
    this.directory = directory;
  }

  /** Skips unusable files, so that one of them cannot stop the backups to other targets. */
  async readAll(): Promise<Buffer[]> {
    const reads = await Promise.allSettled((await this.list()).map((name) => this.read(join(this.directory, name))));
    return reads.flatMap((read) => (read.status === 'fulfilled' ? [read.value] : []));
  }

  /** Reads any key file, and unseals one of this cluster's nodes. */
  async read(path: string): Promise<Buffer> {
    const { content, key } = await loadKeyFile(path);
    if (!looksEncrypted(content)) return key;
    // A user's key may start like a sealed file.
    return (await this.sealingKey())?.decrypt(SEALED_NAME, content, content.length) ?? key;
  }

  async find(targetId: string): Promise<MasterKey | null> {
    return (await this.readAll()).map(MasterKey.parse).find((master) => master?.id === targetId) ?? null;
  }

  async add(master: MasterKey): Promise<void> {
    await this.home?.expectInPlace();
    if ((await this.find(master.id)) !== null) return;
    mkdirSync(this.directory, { recursive: true, mode: 0o700 });
    this.write(master, await this.sealingKey());
    await syncDirectory(dirname(this.directory));
  }

  /** Replaces the plain files that a node has written, if it seals its files by now. */
  async sealAll(): Promise<void> {
    const key = await this.sealingKey();
    if (key === undefined) return;
    await this.home?.expectInPlace();
    for (const name of (await this.list()).filter((each) => each.endsWith('.master'))) {
      const master = MasterKey.parse(await readFile(join(this.directory, name)));
      if (master !== null && name === fileOf(master)) this.write(master, key);
    }
  }

  private write(master: MasterKey, key: MasterKey | undefined): void {
    const content = key?.encrypt(SEALED_NAME, master.export()) ?? master.export();
    writeAtomically(join(this.directory, fileOf(master)), content, { mode: 0o600 });
  }

  private list(): Promise<string[]> {
    return readdir(this.directory).catch((error: unknown) => {
      if (isSystemError(error, 'ENOENT')) return [];
      throw ArchipelagoError.from(error, `listing ${this.directory}`);
    });
  }
}

const fileOf = ({ id }: MasterKey) => `${id}.master`;
